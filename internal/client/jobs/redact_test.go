package jobs

import (
	"fmt"
	"math/rand/v2"
	"net/url"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestTextEndsAtTheFirstCredential(t *testing.T) {
	for text, want := range map[string]string{
		`open "postgres://app:s3cr@t@db:5432/x": refused`:                   `open "postgres://xxxxx`,
		`postgres://app:2024#Winter@db/x`:                                   `postgres://xxxxx`,
		`postgres://app:7/Kq2x@db`:                                          `postgres://xxxxx`,
		`postgres://app:s3 cret@db`:                                         `postgres://xxxxx`,
		`postgres://app:1234@db/x`:                                          `postgres://xxxxx`,
		`postgres://:s3cret@/x`:                                             `postgres://xxxxx`,
		`MySQL://app:7?a=b@db/x`:                                            `MySQL://xxxxx`,
		`parse "mysql://shop:Tulip/Maple@db/shop": invalid port ":Tulip"`:   `parse "mysql://xxxxx`,
		`parse "https://shop:Tulip/Maple@api": invalid port ":Tulip"`:       `parse "https://xxxxx`,
		`dial app:s3cret@tcp(db:3306)/orders`:                               `dial app:xxxxx`,
		`dial app:12 s3"cret@unix(/run/db)/orders`:                          `dial app:xxxxx`,
		`app:12/s3cret@account/orders`:                                      `app:xxxxx`,
		`app:/s3cret@/orders`:                                               `app:xxxxx`,
		`app:7/Kq2x@db.internal:5432`:                                       `app:xxxxx`,
		`scp app:s3cret@backup failed`:                                      `scp app:xxxxx`,
		`app/s3cret@db:1521/orders`:                                         `app/xxxxx`,
		"host=db password = 's3\ncret' user=app":                            `host=db password = xxxxx`,
		`Server=db;PWD={s3;cret};UID=app`:                                   `Server=db;PWD=xxxxx`,
		`postgres://db:5432/x?sslmode=require&sslpassword=s3cret`:           `postgres://db:5432/x?sslmode=require&sslpassword=xxxxx`,
		`sqlserver://db?fedauth=x&client secret=s3cret`:                     `sqlserver://db?fedauth=x&client secret=xxxxx`,
		`AccountName=shop;AccountKey=s3cret==`:                              `AccountName=shop;AccountKey=xxxxx`,
		`SharedAccessSignature=sv=1&sig=s3cret`:                             `SharedAccessSignature=xxxxx`,
		`call api.example/v1?access_token=s3cret: unsupported scheme`:       `call api.example/v1?access_token=xxxxx`,
		`postgres://app:12/s3"cret@db/x`:                                    `postgres://xxxxx`,
		`amqp://app:ab@cd"s3cret@broker`:                                    `amqp://xxxxx`,
		`clone https://s3cret:x-oauth-basic@git.example`:                    `clone https://xxxxx`,
		`connect "app/s3cret@orders"`:                                       `connect "app/xxxxx`,
		`Endpoint=db; Key=s3cret`:                                           `Endpoint=db; Key=xxxxx`,
		`dial tcp db:5432: cannot log in as app:s3cret@tcp(db:3306)/orders`: `dial tcp db:5432: cannot log in as app:xxxxx`,
	} {
		assert.Equal(t, want, withoutSecrets(text))
		assert.Equal(t, want, maskStoredPasswords(want), "a record is masked again when it is read")
	}
}

func TestURLIsReducedToItsHost(t *testing.T) {
	for text, want := range map[string]string{
		`Post "https://hooks.example/T01/s3cret": EOF`:                `Post "https://hooks.example": EOF`,
		`Get "https://api.example:8443?key=s3cret": 502`:              `Get "https://api.example:8443": 502`,
		`Get "HTTPS://s3cret:***@api.example/v1": 401`:                `Get "https://api.example": 401`,
		`clone https://s3cret@git.example/shop.git: denied`:           `clone https://git.example: denied`,
		`wss://[::1]:9000/#s3cret and nats://s3cret@bus`:              `wss://[::1]:9000 and nats://bus`,
		`Get "https://api.example?q=New York&appid=s3cret": EOF`:      `Get "https://api.example": EOF`,
		`Get "https://api.example?f={\"a\":1}&auth=s3cret": EOF`:      `Get "https://api.example": EOF`,
		`Get "https://api.example/@ada/s3cret": EOF`:                  `Get "https://api.example": EOF`,
		`Post "hooks.example/s3cret": unsupported protocol scheme ""`: `Post "xxxxx": unsupported protocol scheme ""`,
		`Post "https://hooks.example/%s3cret": EOF`:                   `Post "xxxxx": EOF`,
		`Get "https://app:12/Kq2x@api": EOF`:                          `Get "xxxxx": EOF`,
		`Get "https://app:***@cr/et@api": EOF`:                        `Get "xxxxx": EOF`,
		`mongodb://a:27017,b:27017/shop?auth=s3cret is down`:          `mongodb://a:27017,b:27017 is down`,
		`Source=https://db.example/shop;Password="s3 cret"`:           `Source=https://db.example`,
	} {
		assert.Equal(t, want, withoutSecrets(text))
	}
}

func TestTextWithoutACredentialStaysWhole(t *testing.T) {
	for _, text := range []string{
		`row 7 has no price`,
		`wrong password for user "shop"`,
		`duplicate key (id)=(42)`,
		`the file of 12:30 was not sent to ada@example.com`,
		`at 2027-01-05T12:30:45Z, ada@example.com has left`,
		`dial tcp db.internal:5432: connection refused, so tell ops@example.com`,
		`dial tcp db:5432: cannot read cache@v2/index: disk full`,
		`GET https://db:8443: mail ada@example.com: 500`,
		`postgres://ada@db:5432/x is read-only`,
		`postgres://[::1]:5432/x is read-only`,
		`{"url":"http://db:80","by":"ada@example.com"}`,
		`pull registry:5000/app@sha256:0a1b`,
		`main.js:12 cannot load @shop/cart`,
		`open file:///srv/report.csv: no such file`,
	} {
		assert.Equal(t, text, withoutSecrets(text))
	}
}

func TestNoPartOfARandomPasswordIsStored(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	pieces := []string{"Qz", "Qz", "77", "/", "@", ":", "#", "?", "&", ";", "=", "%", "(", "'", "!", "é"}
	for range 1000 {
		var password strings.Builder
		for range 1 + random.IntN(6) {
			password.WriteString(pieces[random.IntN(len(pieces))])
		}
		if strings.Contains(":"+password.String(), "://") {
			continue // such a password reads as the start of a URL
		}

		for _, form := range []string{
			"postgres://app:%@db:5432/x", "amqp://app:%@broker", "https://app:%@api/v1", "app:%@tcp(db)/x", "Server=db;Pwd=%;",
		} {
			dsn := strings.Replace(form, "%", password.String(), 1)
			texts := []string{"open " + dsn + ": refused", fmt.Sprintf("Get %q: EOF", dsn)}
			if _, err := url.Parse(dsn); err != nil && strings.Contains(dsn, "://") {
				texts = append(texts, err.Error())
			}
			for _, text := range texts {
				require.NotRegexp(t, "Qz|77|é", withoutSecrets(text), text)
			}
		}
	}
}
