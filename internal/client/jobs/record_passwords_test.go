package jobs

import (
	"encoding/json"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/memory"
)

// readStored returns the detail of a record that was stored with exactly this outcome and text.
func readStored(t *testing.T, outcome Outcome, text string) string {
	t.Helper()
	claim := Run{Name: "job", Owner: store.NewOwner("web"), Outcome: outcome}.claim(time.Hour)
	metadata, err := json.Marshal(record{Name: "job", Outcome: outcome, Detail: text})
	require.NoError(t, err)
	claim.Metadata = string(metadata)

	st := memory.New()
	_, err = st.Acquire(t.Context(), claim)
	require.NoError(t, err)
	history, err := Read(t.Context(), st, "job")
	require.NoError(t, err)
	return history[0].Detail
}

func TestStoredPasswordsAreMaskedOnReading(t *testing.T) {
	for text, want := range map[string]string{
		`open "postgres://app:s3cr@t@db:5432/x": refused`:    `open "postgres://app:xxxxx@db:5432/x": refused`,
		`postgres://app:2024#Winter@db/x`:                    `postgres://app:xxxxx@db/x`,
		`postgres://app:7/Kq2x@db/x`:                         `postgres://app:xxxxx@db/x`,
		`jdbc:MySQL://app:7?a=b@db/x`:                        `jdbc:MySQL://app:xxxxx@db/x`,
		`sqlserver://app:1/a@db`:                             `sqlserver://app:xxxxx@db`,
		`mongodb+srv://app:1/a@db`:                           `mongodb+srv://app:xxxxx@db`,
		`postgres://app:s3cret@/x`:                           `postgres://app:xxxxx@/x`,
		`app:ab//cd@/orders`:                                 `app:xxxxx@/orders`,
		`mysql/app:s3cret@/orders`:                           `mysql/app:xxxxx@/orders`,
		`redis://:s3cr/t@cache`:                              `redis://:xxxxx@cache`,
		`postgres://app:1234@db/x`:                           `postgres://app:xxxxx@db/x`,
		`postgres://app:12a/b?c@[::1]/x`:                     `postgres://app:xxxxx@[::1]/x`,
		`https://proxy:8443/?to=postgres://app:s3cret@db`:    `https://proxy:8443/?to=postgres://app:xxxxx@db`,
		`a://u:one@h and b://u:two@h`:                        `a://u:xxxxx@h and b://u:xxxxx@h`,
		`dial app:s3cret@tcp(db:3306)/orders`:                `dial app:xxxxx@tcp(db:3306)/orders`,
		`open "app:s3/cr@t@/orders"`:                         `open "app:xxxxx@/orders"`,
		`PWD=/s3cret ;UID=app`:                               `PWD=xxxxx ;UID=app`,
		`UID=app; PWD=/s3cret`:                               `UID=app; PWD=xxxxx`,
		`oci://app:s3cret@hub/app@sha256:0a`:                 `oci://app:xxxxx@sha256:0a`,
		`host=db password='s3 cret' user=app`:                `host=db password=xxxxx user=app`,
		`Server=db;PWD={s3;cret};sslpassword=s3cret&a=b`:     `Server=db;PWD=xxxxx;sslpassword=xxxxx&a=b`,
		`postgres://db:5432/x?user=ada@corp&password=s3cret`: `postgres://db:5432/x?user=ada@corp&password=xxxxx`,
	} {
		for _, outcome := range []Outcome{Failed, Paused} {
			assert.Equal(t, want, readStored(t, outcome, text), outcome)
			assert.Equal(t, want, readStored(t, outcome, want), "a record is masked again when it is read")
		}
	}
}

func TestStoredTextWithoutAPasswordOpensWhole(t *testing.T) {
	for _, text := range []string{
		`Get "https://packages.example:8443/npm/@shop/cart": 404`,
		`GET https://db:8443/x: mail ada@example.com: 500`,
		`https://example.com:8443?to=ada@example.com`,
		`https://example.com/a:b@c`,
		`http://[::1]:5173/@vite/client`,
		`http://[fe80::1%25eth0]/@ada`,
		`https://example.com/@/main.ts`,
		`https://example.com:8443/@/main.ts`,
		`postgres://ada@db:5432/x`,
		`postgres://a:5432,b:5432/x?user=ada@corp`,
		`{"url":"http://db:80","by":"ada@example.com"}`,
		`pull registry:5000/app@sha256:0a1b`,
		`go: module foo/bar@v1.2.3 not found`,
		`make in PWD=/srv/shop: exit status 2`,
		`ask ops:ada@corp about token=expired`,
		`backup at 02:xxxxx`,
		`ask ops/ada@corp about key=42 before resuming`,
	} {
		for _, outcome := range []Outcome{Failed, Paused} {
			assert.Equal(t, text, readStored(t, outcome, text), outcome)
		}
	}
}
