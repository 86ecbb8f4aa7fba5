package redact

import (
	"regexp"
	"sync"
)

// kind says how sure a rule is, and therefore which texts it applies to. Kinds can be combined with |.
type kind uint8

const (
	certain  kind = 1 << iota // a password in a connection string or in an environment variable
	password                  // looks like such a password, but may be a placeholder or a part of a sentence
	token                     // a value whose name says that it is a secret
	doubtful                  // may also be an address or a name, as in "deploy:prod@ci"
	argument                  // suspicious only in the argument of a command
)

// rule describes one form of secret.
type rule struct {
	kind    kind
	pattern *regexp.Regexp // its only group is the secret
	except  *regexp.Regexp // applies to the whole match, and may be nil
}

// newRule compiles a rule. An empty except means that it has no exceptions.
func newRule(k kind, pattern, except string) rule {
	r := rule{kind: k, pattern: regexp.MustCompile(pattern)}
	if except != "" {
		r.except = regexp.MustCompile(except)
	}
	return r
}

// The parts of the patterns.
const (
	sqlScheme = `(?i:postgres|postgresql|mysql|mariadb|sqlserver)://`
	webScheme = `\b(?i:https?|wss?|grpcs?|s?ftps?|ssh|git|oci|docker)://`
	hostPorts = `(?:,?(?:\[[\w:.%]+\](?::\d+)?|[\w.-]+:\d+))+`
	network   = `(?:[\w-]*\([^\s()]*\)/|(?:tcp[46]?|unix)\()` // follows the @ in a DSN of the MySQL driver

	// A user begins a word and ends at a colon, unless that colon belongs to a URL, a drive, a port or a line number.
	user   = `[^\w:/\\][a-zA-Z_][\w.-]*:`
	noUser = `^.[^:]*:(?://|\\|\d+[:,])`

	// An image has a digest after its @, and a package has a version. An IP address has one more part than a version.
	digest  = `^[^@]*@sha256:[^@]*$`
	version = `^(?:[^@]|:@)*@(?:latest|[v^~]?\d+(?:\.\d+){0,2})(?:\.?|[^\w.@][^@]*)$`

	serverKey  = `\b(?i:host|hostaddr|port|server|data source|dbname|database|user|user id|uid|sslmode) *=`
	secretName = `(?i:pas+wo?r?d|pass|passphrase|pwd|secret|token|assertion|signature|\bsig|` +
		`(?:api|access|account|auth|private|secret|signing|encryption|master|license)[_-]?key)`

	// In "password= user=app", the value is empty.
	equals = `(?:=| += *)`
	quoted = `(?:"(?:[^"\\]|\\.)*(?:"|$)|\\".*?\\"|'(?:[^'\\]|\\.)*')+`
	value  = `(` + quoted + `[^\s,;:})\]]*|\S*[^\s"':,.;)\]])` // the punctuation after a word belongs to the sentence
	member = `(` + quoted + `[^\s;]*|[^\s;&]+)`                // a value in a list of parameters
	pairs  = `(?:\s+\w+ *= *(?:'[^']*'|\S*))*?\s+`             // the other parameters in a connection string of libpq

	// These are counts, the working directory, and words that only end like the name of a secret.
	ordinaryValue = `^.[^=]*= *\d{1,3}$|^[^\w;](?:OLD)?PWD=/|(?i:^\W(?:by|com|sur)pass|(?:page|fencing)_?token)\W`
)

// placeholder matches what stands in for a secret. That is a mask or a variable, which may follow a user, or else a parameter
// of a SQL statement, a switch or an empty value.
var placeholder = regexp.MustCompile(`^(?:` +
	`(?:[^:]*:)?(?:x{5,}|\*{3,}|…|\$[A-Z_]+|\$\{\w+\}|%s|<\w+>|PASSWORD)|` +
	`\$\d|\?|true|false|null|""|''` +
	`)[:,]?$`)

// rules returns all rules. They are compiled on first use, because most programs never need them.
var rules = sync.OnceValue(func() []rule {
	return []rule{
		// redis://app:…@cache, but not http://ci:8080,ada@example.com. The user may be a token too.
		newRule(certain, `://([^\s:/"]*:(?:\d+|\d*[^\s\d/?#"',;)][^\s/?]*))@(?:sha256:)?`, digest),
		// In the URL of a database, the password may also have a slash, a question mark or a space.
		newRule(certain, sqlScheme+`([^\s:/"\[]*:(?:\d[^\s"=,]*?|[^\s\d]\S*?(?: \S+?){0,3}?))@`, ""),
		// app:…@tcp(db)/orders and app:…@/orders
		newRule(certain, `\w:(/?[^\s/]\S*)@`+network, ""),
		newRule(certain, `\w:([^\s/]+)@/\w`, ""),
		// Server=db;Pwd=… and host=db password=…, and both with the password first
		newRule(certain, `(?:;|(?:://|`+serverKey+`).*?;\s+)(?i:password|pwd)\s*=\s*`+member, ""),
		newRule(certain, serverKey+` *\S*`+pairs+`(?i:password)`+equals+member, ""),
		newRule(certain, `[^\w-](?i:password|pwd)`+equals+`([^\s;][^;]*);\s*`+serverKey, ""),
		newRule(certain, `[^\w-](?i:password)`+equals+member+pairs+serverKey, ""),
		// ?password=… and PGPASSWORD=…
		newRule(certain, `[?&](?i:\w*pas+wo?r?d|pwd)=`+member, ""),
		newRule(certain, sqlScheme+`\S*?[?&;][\w+]*`+secretName+`=`+member, ""),
		newRule(certain, `(?:PASSWORD|MYSQL_PWD)=`+member, `^\w+=[01]$`),

		// The next four rules also apply to stored records. A narrower rule would reveal a password, and a wider one would
		// hide text that users can read today.
		//
		// A password extends to the last @ of the word, because people paste passwords with an unescaped @ or /. But an @
		// after a port is common in the path of a web URL, and in the parameter for a database's user.
		newRule(password, `[\w+.-]*://[^\s:/]*:(\S+)@(?:sha256:)?`, digest+
			`|^[^/]*`+webScheme+hostPorts+`[/?#"]`+
			`|^[^/]*//`+hostPorts+`(?:[/?][^@]*)?[?&](?i:user)[^=@&]*=[^@&]*@$`),
		newRule(password, `[^\s:/]:(\S+)@(?:tcp[46]?|unix)\(`, ""),
		newRule(password, `\s\S*?[^\s:/]:(\S+)@/`, `://`),
		newRule(password, `(?:[;?&]\s*)?\w*(?i:password|passwd|pwd)\s*=\s*('[^']*'|"[^"]*"|\{[^}]*\}|[^\s;&]+)`+
			`(?:;|.*;[\w ]+=)?`, `^(?:OLD)?PWD=/[^;]*$`),

		// api_key=…, "client_secret": "…", STRIPE_KEY=… and ?key=…
		newRule(token, `\W\w*`+secretName+equals+value, ordinaryValue),
		newRule(token, secretName+`\\?["']\s*:\s*(`+quoted+`|\d{4,})`, ""),
		newRule(token, `(?:_KEY|(?:SECRET|TOKEN|PASSWORD)_\w+|[?&]key|;\s*Key)=`+value, `^[^=]*(?:=\d+$|_(?:FILE|URL)=)`),
		// Any other key is usually a column or an object, unless its letters and digits alternate.
		newRule(token, `(?i)key(?:`+equals+`|": *")(\S*[a-z]\d+[a-z][a-z\d]{3}[\w+/=-]*)`, ""),
		// Authorization: Bearer …, but not "the bearer token has expired"
		newRule(token, `(?i:\bbearer|authorization\W+(?:basic|token)) +([\w.~+/-]+[A-Z\d][\w.~+/=-]*)`, ""),
		// --password …, mysql -p… and curl -u app:…
		newRule(token, `\s--(?:password|token) +`+value, `\w +(?:is|or|and|flag|option|requires|must|-.*)$`),
		newRule(token, `\b(?:(?:mysql|mariadb)[\w-]*(?: \S+)*? -p|sqlcmd(?: \S+)*? -P *|sshpass -p *)`+value, ""),
		newRule(token, `\s(?:-u|--user) *[^\s:]*:`+value, `\d:\d{1,5}$`),
		// An error of net/url quotes the URL, possibly without its @, and then the part of it that is wrong.
		newRule(token, `parse "[\w+.-]+://((?:[^"\\]|\\.)+)`, ""),
		newRule(token, `invalid (?:port ":|URL escape "%)((?:[^"\\]|\\.)+)`, ""),
		// The password of a URL or of a DSN has spaces, or else a sentence lies between a colon and an address.
		newRule(token, `://([^\s:/"\[]*:\d*[^\s\d/,:;"')]\S*(?: \S+){1,3})@`, `^[^ ]*@\S+ `),
		newRule(token, user+`(\S+(?: \S+){1,7}?)@(?:`+network+`|/\w)`, noUser),
		newRule(doubtful, user+`(\S+(?: \S+){1,2}?)@[\w.-]+(?::\d+)?/`, noUser+`|`+version),

		// app:…@db, but no time of day, e-mail address, Git remote or Windows path
		newRule(doubtful, `[\s"'=(,<\[][^\s:"=]+:([^\s"]+)@[^\s@"]*`, digest+`|`+version+
			`|^.[^:]*://|^\W+(?:[\dT-]+:\d|(?i:mailto|e?mail|to|from|cc|bcc|sips?):|git@|[A-Za-z]:[\\/])`),
		// In https://app:12/…@api, the port may be the start of a password.
		newRule(doubtful, webScheme+`[\w-]+:(\d+)[/?#][^\s"]*@`, `//localhost:`),
		// Oracle's app/…@orders looks like a package or a snapshot, so it needs one more sign.
		newRule(doubtful, `[\s"'=]\w+/([^\s/]+)@(?://)?[\w.-]+:\d+[/:]\w`, ""),
		newRule(doubtful, `[\s"'=]\w+/([^\s/]*[a-zA-Z]\d[^\s/]*)@[^\s@"]*`, digest+`|`+version),
		newRule(doubtful, `(?i:connect|sqlplus)[\s"']+\w+/([^\s/]+)@`, ""),
		// {User:app Password:…} and X-Api-Key: …, but not "wrong password: try again" or "get token: x509: expired"
		newRule(doubtful, `[\s{\[][\w-]*`+secretName+`:(\S.*?)(?:,? \w+:.*)?[}\]](?:[\s:,)}\]]|$)`, ""),
		newRule(doubtful, secretName+`: +(\S*[a-zA-Z]\d\S*)`, `:$`),

		newRule(argument, `\s-[pP](.+)`, ""),
		newRule(argument, `(?i:pass|pwd|secret|token|assertion|api_?key)\w+\s*=(.+)`, `^[^=]*=\d{1,3}$`),
	}
})
