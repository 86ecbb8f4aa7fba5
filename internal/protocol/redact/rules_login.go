package redact

// The parts of the patterns for logins.
const (
	sqlScheme = `(?i:postgres|postgresql|mysql|mariadb|sqlserver)://`
	webScheme = `\b(?i:https?|wss?|grpcs?|s?ftps?|ssh|git|oci|docker)://`
	hostPorts = `(?:,?(?:\[[\w:.%]+\](?::\d+)?|[\w.-]+:\d+))+`

	// One of these follows the @ in a DSN of the MySQL driver: "cloudsql(…)/", "tcp(" or "/orders".
	network = `(?:[\w-]*\([^\s()]*\)/|(?:tcp[46]?|unix)\(|/\w)`

	// A user begins a word and ends at a colon, unless that colon belongs to a URL, a drive, a port or a line number.
	user    = `[^\w:/\\][a-zA-Z_][\w.-]*:`
	notUser = `^.[^:]*:(?://|\\|\d+[:,])`

	// An image has a digest after its @, and a package has a version. An IP address has one more part than a version.
	digest  = `^[^@]*@sha256:[^@]*$`
	version = `^(?:[^@]|:@)*@(?:latest|main|master|[v^~]?\d+(?:\.\d+){0,2})(?:\.?|[^\w.@][^@]*)$`
)

// logins finds a password between a user and an @.
var logins = family{clues: []string{"@"}, rules: []rule{
	{
		// The user may be a token too. A number before a comma or a quote is a port, as in "http://ci:8080,ada@example.com".
		kind:    certain,
		example: `redis://«app:Tulip»@cache`,
		pattern: re(`://([^\s:/"]*:(?:\d+|\d*[^\s\d/?#"',;)][^\s/?]*))@(?:sha256:)?`),
		except:  re(digest),
	},
	{
		// In the URL of a database, the password may also have a slash, a question mark or a space.
		kind:    certain,
		example: `postgres://«app:Tu/lip Maple»@db`,
		pattern: re(sqlScheme + `([^\s:/"\[]*:(?:\d[^\s"=,]*?|[^\s\d]\S*?(?: \S+?){0,3}?))@`),
	},
	{
		// A password that was read from a file may end in a line break.
		kind:    certain,
		example: `app:«Tulip»@tcp(db)/orders`,
		pattern: re(`\w:(/?[^\s/]\S*)[\r\n]*@` + network),
		except:  re(`/@/\w$`), // a path, as in "http://localhost:5173/@/main.ts"
	},

	// In the next three forms, the words between the colon and the @ may also be a part of a sentence.
	{
		kind:    likely,
		example: `redis://«app:Tulip Maple»@cache`,
		pattern: re(`://([^\s:/"\[]*:\d*[^\s\d/,:;"')]\S*(?:\s\S*){1,3})@`),
		except:  re(`^\S*@\S+\s`), // the login has ended before the first space
	},
	{
		kind:    likely,
		example: `app:«Tulip Maple»@tcp(db)/orders`,
		pattern: re(user + `(\S+(?: \S+){1,7}?)@` + network),
		except:  re(notUser),
	},
	{
		kind:    doubtful,
		example: `app:«Tulip Maple»@db:3306/orders`,
		pattern: re(user + `(\S+(?: \S+){1,2}?)@[\w.-]+(?::\d+)?/`),
		except:  re(anyOf(notUser, version)),
	},

	{
		kind:    doubtful,
		example: `scp app:«Tulip»@backup`,
		pattern: re(`[\s"'=(,<\[][^\s:"=]+:([^\s"]+)@[^\s@"]*`),
		except: re(anyOf(digest, version,
			`^.[^:]*://`,         // a URL
			`^\W+[\dT-]+:\d`,     // a time of day
			`^\W+git@`,           // a Git remote
			`^\W+[A-Za-z]:[\\/]`, // a Windows path
			`^\W+(?i:mailto|e?mail|to|from|cc|bcc):`,
		)),
	},
	{
		// What looks like a port may be the start of a password. The rest of it disappears with the path.
		kind:    doubtful,
		example: `https://app:«12»/Tulip@api`,
		pattern: re(webScheme + `[\w-]+:(\d+)[/?#][^\s"]*@`),
		except:  re(`//localhost:`),
	},
	{
		// Oracle writes a login like this.
		kind:    doubtful,
		example: `app/«tiger»@orders`,
		pattern: re(`[\s"'=]\w+/([^\s/]+)@[^\s@"]*`),
		except:  re(anyOf(digest, version)),
	},
}}

// parseErrors finds the input in an error of net/url. That error quotes the URL, possibly without its @, and then the part
// of it that is wrong.
var parseErrors = family{clues: []string{`parse "`, "invalid "}, rules: []rule{
	{
		kind:    likely,
		example: `parse "mysql://«app:Tulip»": invalid port ":«Tulip»" after host`,
		pattern: re(`(?:parse "[\w+.-]+://|invalid port ":|invalid URL escape "%)((?:[^"\\]|\\.)+)`),
	},
}}
