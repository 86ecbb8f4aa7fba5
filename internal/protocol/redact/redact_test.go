package redact

import (
	"fmt"
	"math/rand/v2"
	"net/url"
	"regexp"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

var ordinaryErrors = []string{
	// ssh, scp, rsync and Git
	`backup at 02:30:00 failed: ssh backup@nas:22: connection timed out`,
	`backup@nas: Permission denied (publickey,password).`,
	`ssh -p2222 backup@nas: exit status 255`,
	`scp dump.sql backup@10.0.0.5:/srv/dumps/: lost connection`,
	`rsync error: code 23 at main.c:1338 for backup@nas::dumps/shop`,
	`git clone git@git.example:shop/app.git@main: exit status 128`,
	`fatal: ssh://git@git.example:2222/shop/app.git does not appear to be a repository`,
	`git push origin HEAD:refs/heads/main: ambiguous argument 'HEAD@{1}'`,
	`uses actions/checkout@v4 and aws/s3sync@main: not allowed`,

	// npm, Go modules and images
	`npm install types/node@20: exit status 1`,
	`npm ERR! notarget No matching version found for @shop/cart@^2.1.0.`,
	`cannot resolve npm:@shop/cart@2.1.0 or npm:left-pad@latest`,
	`main.js:12 cannot load @/components/cart`,
	`go: example.com/shop@v1.2.3: reading example.com/shop/go.mod at revision v1.2.3: unknown revision`,
	`main.go:12:2: example.com/shop/v2@v2.0.0-20270105120000-0a1b2c3d4e5f/cart: missing go.sum entry`,
	`cart.go:41 imports example.com/shop@v1.2.3/cart: not found`,
	`panic at cart.go:41 in /go/pkg/mod/example.com/shop@v1.2.3/cart.go:88: index out of range`,
	`dial tcp db:5432: cannot read cache@v2/index: disk full`,
	`pull nginx:1.27@sha256:0a1b: manifest unknown`,
	`pull registry.example:5000/shop/app:v1@sha256:0a1b: unauthorized`,
	`copy docker://app:v1@sha256:0a1b: denied`,
	`docker run -u 1000:1000 -p 80:80 app: no daemon at unix:///var/run/docker.sock`,

	// times and e-mail addresses
	`the file of 12:30 was not sent to ada@example.com`,
	`[02:30:00]backup@nas:22 is down`,
	`2027-01-05T12:30:45Z,ada@example.com,bounced`,
	`at 03:00:01 mail to bob@example.com:25 failed: timeout`,
	`RCPT TO:<bob@example.com>: 550 no such user`,
	`invalid link mailto:ada@example.com: no subject`,
	`dial tcp db.internal:5432: connection refused, so tell ops@example.com`,
	`GET https://db:8443: mail ada@example.com: 500`,
	`{"at":"12:30","url":"http://db:80","by":"ada@example.com"}`,

	// SQL
	`ERROR: duplicate key value violates unique constraint "users_email_key" (SQLSTATE 23505)`,
	`Key (order_key)=(42) already exists`,
	`no row with customer_key=1234567 and ORDER_KEY=1234567: sql: no rows in result set`,
	`SELECT 1 FROM facts WHERE date_key = 20270105 AND region_key = 'eu': deadlock detected`,
	`partition_key=eu-west sort_key=2027-01: throttled`,
	`null value in column "password": violates not-null constraint`,
	`Error 1045 (28000): Access denied for user 'app'@'10.0.0.5' (using password: YES)`,
	"failed to connect to `user=app database=shop`: password authentication failed",
	`postgres://ada@db:5432/shop is read-only`,
	`postgres://[::1]:5432/shop is read-only, so tell ops@example.com`,
	`at 02:30:00 cannot open root@cloudsql(project:region:db)/shop: refused`,

	// files and objects
	`open C:\Users\ada@corp\report.csv: Access is denied.`,
	`copy D:\dumps\shop.bak to \\nas@8080\dumps: The network path was not found.`,
	`open file:///srv/report.csv: no such file`,
	`bucket=reports key=invoices/2027/01.csv: access denied`,
	`upload s3://reports/2027/01.csv: SlowDown`,
	`Delete "report.csv": permission denied`,
	`make in PWD=/srv/shop: exit status 2`,

	// the words for secrets
	`wrong password: try again`,
	`the bearer token has expired`,
	`get token: x509: certificate has expired`,
	`secret "db-token": not found`,
	`lock "token:refresh" is held`,
	`the flag --password is required`,
	`read PASSWORD_FILE=/run/secrets/db: no such file`,
	`tests ended with pass=12 fail=3 bypass=cache compass=north next_page_token=abcd`,
}

func TestOrdinaryTextStaysWhole(t *testing.T) {
	for _, text := range ordinaryErrors {
		assert.Equal(t, text, Error(text))
		assert.Equal(t, text, Note(text))
		assert.Equal(t, text, Stored(text))
		assert.False(t, HasPassword(text), text)
	}
}

// assertError checks what the history stores of each text, and that reading the record changes nothing more.
func assertError(t *testing.T, cases map[string]string) {
	t.Helper()
	for text, want := range cases {
		assert.Equal(t, want, Error(text), text)
		assert.Equal(t, want, Stored(want), text)
	}
}

func TestErrorEndsAtACertainPassword(t *testing.T) {
	cases := map[string]string{
		`open "postgres://app:s3cr@t@db:5432/x": refused`:            `open "postgres://xxxxx`,
		`postgres://app:2024#Winter@db/x`:                            `postgres://xxxxx`,
		`postgres://app:7/Kq2x@db`:                                   `postgres://xxxxx`,
		`postgres://app:s3 cret@db`:                                  `postgres://xxxxx`,
		`postgres://:1234@/x`:                                        `postgres://xxxxx`,
		`parse "mysql://shop:Tu/lip@db/shop": invalid port ":Tu"`:    `parse "mysql://xxxxx`,
		`amqp://app:ab@cd"s3cret@broker`:                             `amqp://xxxxx`,
		`clone https://s3cret:x-oauth-basic@git.example`:             `clone https://xxxxx`,
		`pull docker://app:s3cret@registry/app@sha256:0a1b`:          `pull docker://xxxxx`,
		`at 02:30:00: dial db:5432: app:s3cret@tcp(db:3306)/x: down`: `at 02:30:00: dial db:5432: app:xxxxx`,
		`app:s3cret@cloudsql(project:region:db)/x: down`:             `app:xxxxx`,
		"app:s3cret\n@tcp(db)/x: down":                               `app:xxxxx`,
		`app:s3cret@/orders: down`:                                   `app:xxxxx`,
		"host=db password = 's3\ncret' user=app":                     `host=db password = xxxxx`,
		`password='s3 cret' connect_timeout=5 host=db`:               `password=xxxxx`,
		`Pwd=/s3 cret;Server=db`:                                     `Pwd=xxxxx`,
		`Server=db;PWD={s3;cret};UID=app`:                            `Server=db;PWD=xxxxx`,
		`Server=db; Pwd = /s3 & cret`:                                `Server=db; Pwd = xxxxx`,
		`Source=https://db.example/shop;Password=s3 cret`:            `Source=https://db.example`,
		`db:3306/shop?password=s3 cret`:                              `db:3306/shop?password=xxxxx`,
		`postgres://db/x?sslmode=require&sslpassword=s3 cret`:        `postgres://db/x?xxxxx`,
		`sqlserver://db?fedauth=x&clientassertion=s3cret: refused`:   `sqlserver://db?xxxxx`,
		`sh -c "PGPASSWORD=s3\ cret pg_dump": exit status 1`:         `sh -c "PGPASSWORD=xxxxx`,
		`MYSQL_PWD=s3cret mysqldump`:                                 `MYSQL_PWD=xxxxx`,
	}
	assertError(t, cases)
	for text := range cases {
		assert.True(t, HasPassword(text), text)
	}
}

// unmark returns a text without the marks « and », and the same text with a mask in place of what they enclose.
func unmark(marked string) (text, masked string) {
	return strings.NewReplacer("«", "", "»", "").Replace(marked), regexp.MustCompile(`«[^»]*»`).ReplaceAllString(marked, mask)
}

func TestEachRuleIsNeededForItsExample(t *testing.T) {
	for _, f := range families {
		for i, r := range f.rules {
			text, want := unmark(r.example)
			found := r.find(" " + text)
			for i := range found {
				found[i].kind = likely // so that the text is not cut
			}
			assert.Equal(t, want, hide(text, found))

			// The rules that are at least as sure must treat the example differently without this one.
			surer := r.kind<<1 - 1
			with := hide(text, find(text, surer))
			f.rules[i].kind = 0
			without := hide(text, find(text, surer))
			f.rules[i].kind = r.kind
			assert.NotEqual(t, with, without, r.example)
		}
	}
}

func TestErrorLosesOnlyAPossibleSecret(t *testing.T) {
	for _, marked := range []string{
		`scp app:«s3cret»@backup failed: lost connection`,
		`dial app:«7/Kq2x»@10.0.0.5:5432: refused`,
		`open app:«Tulip Maple»@unix(/run/db)/shop: refused`,
		`open app:«12 Tulip Maple»@db:3306/shop: refused`,
		`open app:«Tulip Maple»@db/shop: refused`,
		"open postgres://«app:Tulip\n»@db/shop: refused",
		`open postgres://«app:Tulip »@db/shop: refused`,
		`open app/«tiger»@db:1521/shop: refused`,
		`open app/«tiger»@orders: refused`,
		`login with password=«tulip maple»`,
		`login with pwd=«Tulip Maple» was refused`,
		`login with password=«Tulip,» then retry`,
		`sqlplus app/«tiger»@orders: exit status 1`,
		`login with password=«s3&cret» was refused`,
		`UPDATE users SET password = «$1» WHERE user = $2: deadlock detected`,
		`open host=db password=«***» user=app: refused`,
		`open postgres://app:«${DB_PASSWORD}»@db/shop: refused`,
		`open postgres://app:«xxxxx»@db/shop: refused, so tell ops@example.com`,
		`user=ada failed: password=«expired» since Monday`,
		`msg=failed; password=«required»; try again`,
		`send {"key":"«Kq2xZr9w»"} with map[X-Api-Key:«[Tulip»]]: 401`,
		`parse "amqp://«app:/%Tu»": invalid URL escape "%«Tu»"`,
		`AccountName=shop;AccountKey=«s3cret==»: 403`,
		`Endpoint=db; Key=«Tulip»: 403`,
		`SharedAccessSignature=«sv=1&sig=s3cret» has expired`,
		`Server=db;UserAssertion=«s3cret»: refused`,
		`call api.example/v1?key=«Tulip»: unsupported scheme`,
		`charge with stripe_key=«sk_live_4eC39HqLyj» and api_key = «'Tulip Maple'»: 402`,
		`sh -c "DBPASS=«Tulip» STRIPE_KEY=«Tulip» SECRET_KEY_BASE=«Tulip» ./bill": exit status 1`,
		`send {"user":"app","password":«"Tulip \" Maple"»,"pin_token":«123456»}: status 400`,
		`send "{\"client_secret\": «\"Tulip Maple\"»}": status 400`,
		`send {"token":«"Tulip Ma»`,
		`send Authorization: Bearer «eyJh.Kq2x.Zr9w»: status 401`,
		`send Authorization: Basic «YXBwOnMz==»: status 401`,
		`send X-Api-Key: «s3cret» to the gateway: status 401`,
		`connect with {Host:db Password:«Tulip Maple» Token:«Tulip»}: refused`,
		`connect with map[password:«Tulip» user:app]: refused`,
		`run mysqldump -u app -p«Tulip» shop: exit status 2`,
		`run sqlcmd -U app -P «Tulip»: exit status 1`,
		`run vault --token «Tulip» and curl -u app:«Tulip» api.example: exit status 22`,
		`parse "mysql://«shop:Tulip»": invalid port ":«Tulip»" after host`,
	} {
		text, want := unmark(marked)
		assertError(t, map[string]string{text: want})
		assert.False(t, HasPassword(text), text)
	}
}

func TestURLIsReducedAndTheCauseStays(t *testing.T) {
	assertError(t, map[string]string{
		`Post "https://hooks.example/T01/s3cret": EOF`:                `Post "https://hooks.example": EOF`,
		`Get "https://api.example:8443?key=s3cret": 502`:              `Get "https://api.example:8443": 502`,
		`Get "HTTPS://s3cret:***@api.example/v1": 401`:                `Get "https://api.example": 401`,
		`Get "https://api.example?q=New York&appid=s3cret": EOF`:      `Get "https://api.example": EOF`,
		`Get "https://api.example?f={\"a\":1}&auth=s3cret": EOF`:      `Get "https://api.example": EOF`,
		`Get "https://api.example:8443/@ada/s3cret": EOF`:             `Get "https://api.example:8443": EOF`,
		`Post "hooks.example/s3cret": unsupported protocol scheme ""`: `Post "xxxxx": unsupported protocol scheme ""`,
		`Post "https://hooks.example/%s3cret": EOF`:                   `Post "xxxxx": EOF`,
		`Get "https://app:12/Kq2x@api": EOF`:                          `Get "xxxxx": EOF`,
		`Get "https://app:***@cr/et@api": EOF`:                        `Get "xxxxx": EOF`,
		`fetch https://app:12/Kq2x@api: EOF`:                          `fetch https://app:xxxxx: EOF`,
		`fetch https://ada@host:8443/npm/@shop: 404`:                  `fetch https://host:8443: 404`,
		`fetch http://localhost:5173/@/main.ts: 404`:                  `fetch http://localhost:5173: 404`,
		`fetch http://localhost:5173/@vite/client: 404`:               `fetch http://localhost:5173: 404`,
		`GET https://api.example/v1?access_token=s3cret: 429`:         `GET https://api.example: 429`,
		`GET https://api.example/login?u=a&password=s3cret: 401`:      `GET https://api.example: 401`,
		`GET https://api.example?password="s3 cret": 401`:             `GET https://api.example`,
		`access 'https://s3cret@git.example/shop.git/': error 403`:    `access 'https://git.example': error 403`,
		`failed (see https://ci.example/s3cret), so retry`:            `failed (see https://ci.example), so retry`,
		`https://api.example/ is down; https://b.example; retry`:      `https://api.example is down; https://b.example; retry`,
		`wss://[::1]:9000/#s3cret and nats://s3cret@bus`:              `wss://[::1]:9000 and nats://bus`,
		`mongodb://a:27017,b:27017/shop?auth=s3cret is down`:          `mongodb://a:27017,b:27017 is down`,
		`open redis://app:Tulip Maple@cache: refused`:                 `open redis://cache: refused`,
		`open postgres://app@db/shop?auth=s3cret: refused`:            `open postgres://app@db/shop?xxxxx: refused`,
	})
}

func TestNoPartOfARandomPasswordIsStored(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	pieces := []string{"Qz", "Qz", "77", "/", "@", ":", "#", "?", "&", ";", "=", "%", "(", "'", "!", "é", "$", ","}
	for range 150 {
		var secret strings.Builder
		for range 1 + random.IntN(6) {
			secret.WriteString(pieces[random.IntN(len(pieces))])
		}
		if strings.Contains(":"+secret.String(), "://") {
			continue // such a password reads as the start of a URL
		}

		for _, form := range []string{
			"postgres://app:%@db:5432/x", "amqp://app:%@broker", "https://app:%@api/v1", "app:%@tcp(db)/x", "app:%@db",
			"Server=db;Pwd=%;", "host=db password=% user=app",
		} {
			dsn := strings.Replace(form, "%", secret.String(), 1)
			texts := []string{"open " + dsn + ": refused", fmt.Sprintf("Get %q: EOF", dsn)}
			if _, err := url.Parse(dsn); err != nil && strings.Contains(dsn, "://") {
				texts = append(texts, err.Error())
			}
			for _, text := range texts {
				require.NotRegexp(t, "Qz|77|é", Error(text), text)
			}
		}
	}
}

func TestHugeErrorIsShortenedBeforeALogin(t *testing.T) {
	fits := strings.Repeat("a", maxExamined)
	assert.Equal(t, fits, Error(fits))

	longURL := "https://api.example/" + strings.Repeat("a", maxExamined-35)
	assert.Equal(t, "https://api.example", Error(longURL+" app:TulipMapleTulip@tcp(db)/shop"))

	oneWord := Error(strings.Repeat("€", 1<<20))
	assert.True(t, utf8.ValidString(oneWord))
	assert.InDelta(t, maxExamined/2, len(oneWord), utf8.UTFMax)
}

func TestNamesAndNotesAreShownWhole(t *testing.T) {
	for _, text := range []string{
		"deploy:prod@ci(main)", "mail:ada@example.com", "key=42 for ops/ada@corp", "bypass=1", "token=7", "token=", "copy-prod",
		"password reset", "secret:rotate", "see https://wiki.example/42?page=2", "https://example.com:8443/npm/@shop",
		"migrate postgres://app@db:5432/shop?sslmode=require", "copy postgres://db:5432/orders?user=a@b",
		"postgres://db:5432 is down, ask ada@example.com", "Server=db;Database=orders",
	} {
		assert.Equal(t, text, Note(text))
		assert.Equal(t, text, SafePrefix(text))
		assert.False(t, HasPassword(text), text)
	}
}

func TestWhatCountsAsAPassword(t *testing.T) {
	for _, text := range []string{
		"postgres://app:S3cret@db/orders", "migrate/postgres://app:S3/cret@db/orders", "redis://:S3cret@cache",
		"amqp://app:1234@queue", "https://app:9S3cret@example.com", "app:S3cret@tcp(db)/orders", "app:S3cret@/orders",
		"host=db password=S3cret", "password=S3cret host=db", "Server=db; Pwd = S3cret", "PGPASSWORD=S3cret",
		"jdbc:oracle:thin:@db?password=S3cret", "sqlserver://db?systemtoken=S3cret", "MYSQL_PWD=S3cret",
		"app:S3cret@(db)/orders", "app:S3cret@cloudsql(p:r:i)/orders", "host=db Password = S3cret",
		"Server=db; Pwd= S3cret", "Password=&S3cret;Server=db", "db/orders?passwd=S3cret",
	} {
		assert.True(t, HasPassword(text), text)
	}
	for _, text := range []string{
		"postgres://app@db:5432/orders", "copy postgres://db:5432/orders?user=a@b", "mail:ada@example.com", "password reset",
		"reset-password=42", "pwd=/home/ada user=ada", "token=7", "https://example.com:8443/npm/@shop", "git@example.com:shop/app.git",
		"docker://app:v1@sha256:0a1b", `{"ci":"http://ci:8080","by":"ada@example.com"}`, "Server=db;Database=orders",
		"step=3 password=rotated", "USER=ada PWD=/home/ada", "RESET_PASSWORD=true", "SKIP_PASSWORD=1", "PGPASSWORD=$DB_PASSWORD",
		"host=db password= user=app", "mysql://USER:PASSWORD@HOST/DATABASE", "postgres://app:@db/shop",
		"http://ci:8080,ada@example.com", "mysql://root@tcp(db)/shop",
	} {
		assert.False(t, HasPassword(text), text)
	}
}

func TestNoteLosesItsSecrets(t *testing.T) {
	assert.Equal(t, "see https://wiki/42, and use app:xxxxx", Note("see https://wiki/42, and use app:s3cret@tcp(db)/x today"))
	assert.Equal(t, "use token=xxxxx until Monday", Note("use token=s3cret until Monday"))
}

func TestSafePrefixEndsBeforeTheFirstSecret(t *testing.T) {
	for arg, want := range map[string]string{
		`-pTulip`:                         `-p`,
		`mongo -p Tulip`:                  `mongo -p`,
		`--password=Tulip`:                `--password=`,
		`secretKeyBase=Tulip Maple`:       `secretKeyBase=`,
		`TOKEN=Tulip redis://:Maple@host`: `TOKEN=`,
	} {
		assert.Equal(t, want, SafePrefix(arg))
	}
}

func BenchmarkError(b *testing.B) {
	for name, text := range map[string]string{
		"short": ordinaryErrors[0],
		"huge":  strings.Repeat(strings.Join(ordinaryErrors, "\n"), 300),
		"worst": strings.Repeat("http://a:1/@", 1<<16),
	} {
		b.Run(name, func(b *testing.B) {
			for b.Loop() {
				Error(text)
			}
		})
	}
}
