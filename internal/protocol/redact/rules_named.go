package redact

// The parts of the patterns for secrets that follow their names.
const (
	passwordName = `(?i:password|passwd|pwd)`
	secretName   = `(?i:pas+wo?r?d|pass|passphrase|pwd|secret|token|assertion|signature|\bsig|` +
		`(?:api|access|account|auth|private|secret|signing|encryption|master|license)[_-]?key)`

	equals = `(?:=| += *)` // in "password= user=app", the value is empty
	quoted = `(?:"(?:[^"\\]|\\.)*(?:"|$)|\\".*?\\"|'(?:[^'\\]|\\.)*')+`
	value  = `(` + quoted + `[^\s,;:})\]]*|\S*[^\s"':,.;)\]])` // the punctuation after a word belongs to the sentence
	member = `(` + quoted + `[^\s;]*|[^\s;]+)`                 // a value in a connection string

	queryValue = `(` + quoted + `|[^\s;&]+)` // unlike a member, it also ends at an &

	// A connection string has a parameter for its server or its user. Any others can stand between that and the password,
	// separated by semicolons as in ADO.NET, or by spaces as in libpq.
	serverKey = `\b(?i:host|hostaddr|port|server|data source|dbname|database|user|user id|uid|sslmode) *=`
	others    = `(?:.*?;\s*|(?:\s+\w+ *= *(?:'[^']*'|\S*))*?\s+)`

	// A list is printed as JSON, or with %q or %#v. It may be indented, and the whole text may have been quoted
	// again, which puts backslashes before its quotes and turns its line breaks into \n.
	indent    = `(?:\s|\\+[nrt])*`
	listStart = `(?:\[|\[\](?:string|interface \{\})\{)` + indent
	listItems = `(?:null,\s*)*(\\*["'](?s:.*?)(?:["']|$)|\d{4,}(?:,\s*\d+)*)`
	listEnd   = `(?:` + indent + `[\]}](?:[\s\\,:;.)\]}]|$)|$)`

	workingDirectory = `^[^;]*(?i:pwd)=/[^;]*$`
	emptyPassword    = `^[^;]*password= +\w+=`
)

// parameters finds the value of a parameter, a variable or a field whose name says that it is a secret.
var parameters = family{clues: []string{"pas", "pwd", "secret", "token", "assertion", "sig", "key", "authorization"}, rules: []rule{
	{
		kind:    certain,
		example: `db/orders?password=«Tulip» and PGPASSWORD=«Maple»`,
		pattern: re(anyOf(`(?:;|[?&]\w*)`+passwordName+` *= *`, `PASSWORD=`, `MYSQL_PWD=`) + queryValue),
		except:  re(`^\w+=[01]$`), // a switch, as in SKIP_PASSWORD=1
	},
	{
		kind:    certain,
		example: `host=db port=5432 password=«Tulip»`,
		pattern: re(anyOf(serverKey, sqlScheme) + ` *\S*?` + others + passwordName + `\s*=\s*` + member),
		except:  re(anyOf(workingDirectory, emptyPassword)),
	},
	{
		kind:    certain,
		example: `Pwd=«Tulip»; Server=db`,
		pattern: re(`[^\w-]` + passwordName + equals + member + others + serverKey),
		except:  re(workingDirectory),
	},
	{
		kind:    certain,
		example: `sqlserver://db?encrypt=true&clientassertion=«Tulip»`,
		pattern: re(sqlScheme + `\S*?[?&;][\w+]*` + secretName + `=` + queryValue),
	},

	{
		kind:    likely,
		example: `api_key=«Tulip»`,
		pattern: re(`\W\w*` + secretName + equals + value),
		except: re(anyOf(
			`^.[^=]*= *\d{1,3}$`,                               // a count
			`^[^\w;](?:OLD)?PWD=/`,                             // the working directory
			`(?i:^\W(?:by|com)pass|(?:page|fencing)_?token)\W`, // words that only end like the name of a secret
		)),
	},
	{
		// A password that is not quoted may have a second word.
		kind:    likely,
		example: `password=«Tulip Maple»: refused`,
		pattern: re(passwordName + `=([^\s"'/$?*]\S* [^\s"=:;,]+)(?:[\s":;,]|$)`),
		except: re(anyOf(
			`^\S*["':;,.] `, // the value has ended before the space
			` [a-z]+ $`,     // a sentence goes on, as in "password=… was refused"
		)),
	},
	{
		kind:    likely,
		example: `STRIPE_KEY=«Tulip» SECRET_KEY_BASE=«Maple» api.example?key=«Oak»`,
		pattern: re(`(?:_KEY|(?:SECRET|TOKEN|PASSWORD)_\w+|[?&]key|;\s*Key)=` + value),
		except:  re(`^[^=]*(?:=\d+$|_(?:FILE|URL)=)`),
	},
	{
		// Any other key is usually a column or an object, unless its letters and digits alternate.
		kind:    likely,
		example: `stripe_key=«sk_live_4eC39HqLyj»`,
		pattern: re(`(?i)key(?:` + equals + `|": *")(\S*[a-z]\d+[a-z][a-z\d]{3}[\w+/=-]*)`),
	},
	{
		kind:    likely,
		example: `{"client_secret": «"Tulip Maple"»}`,
		pattern: re(secretName + `\\?["']\s*:\s*(` + quoted + `|\d{4,})`),
	},
	{
		// http.Header and url.Values have a list for each name. With %v they have no quotes, and look like a struct.
		kind:    likely,
		example: `{"X-Api-Key":[]string{«"Tulip"»}} and {"password": [«"Maple", "Oak"»]}`,
		pattern: re(anyOf(secretName, `(?i:authorization)`) + `(?:\\*["'])?\s*[:=]\s*` + listStart + listItems + listEnd),
	},
	{
		// Package fmt prints a struct or a map like this.
		kind:    doubtful,
		example: `{Password:«Tulip Maple» User:app}`,
		pattern: re(`[\s{\[][\w-]*` + secretName + `:(\S.*?)(?:,? \w+:.*)?[}\]](?:[\s:,)}\]]|$)`),
	},
	{
		// The value needs a digit, because of errors such as "wrong password: try again".
		kind:    doubtful,
		example: `X-Api-Key: «s3cret»`,
		pattern: re(secretName + `: +(\S*[a-zA-Z]\d\S*)`),
		except:  re(`:$`), // a wrapped error, as in "get token: x509: expired"
	},
	{
		kind:    argument,
		example: `secretKeyBase=«Tulip Maple»`,
		pattern: re(`(?i:pass|pwd|secret|token|assertion|api_?key)\w+\s*=(.+)`),
		except:  re(`^[^=]*=\d{1,3}$`),
	},
}}

// headers finds the credentials in the HTTP header Authorization.
var headers = family{clues: []string{"bearer", "authorization"}, rules: []rule{
	{
		// The token needs a capital or a digit, because of errors such as "the bearer token has expired".
		kind:    likely,
		example: `Bearer «eyJh.Kq2x»`,
		pattern: re(`(?i:\bbearer|authorization\W+(?:basic|token)) +([\w.~+/-]+[A-Z\d][\w.~+/=-]*)`),
	},
}}

// flags finds a password in a command line.
var flags = family{clues: []string{" -p", " -u", " --password ", " --token ", " --user"}, rules: []rule{
	{
		kind:    likely,
		example: `mysql -p«Tulip» && vault --token «Maple» && curl -u app:«Oak»`,
		pattern: re(anyOf(
			`\s--(?:password|token) +`,
			`\s(?:-u|--user) *[^\s:]*:`,
			`\b(?:mysql|mariadb)[\w-]*(?: \S+)*? -p`,
			`\bsqlcmd(?: \S+)*? -P *`,
			`\bsshpass -p *`,
		) + value),
		except: re(anyOf(
			`^\s--\w+ +(?:is|or|and|flag|option|requires|must|-.*)$`, // a message about the flag
			`^\s-.*\d:\d{1,5}$`, // a user and a group, as in "docker run -u 1000:1000"
		)),
	},
	{
		kind:    argument,
		example: `-p«Tulip»`,
		pattern: re(`\s-[pP](.+)`),
	},
}}
