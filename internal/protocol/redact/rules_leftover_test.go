package redact

import (
	"encoding/json"
	"fmt"
	"net/url"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// withQuotedForms returns an error's text as it is, quoted with %q, as JSON, and quoted twice.
func withQuotedForms(t *testing.T, text string) []string {
	t.Helper()
	body, err := json.Marshal(map[string]string{"error": text})
	require.NoError(t, err)
	return []string{text, fmt.Sprintf("got %q", text), string(body), fmt.Sprintf("got %q", body)}
}

func TestQuotedErrorOfNetURLLosesThePassword(t *testing.T) {
	for _, password := range []string{"oak/elm", "oak#elm", "oak?elm", "oak elm#", `oak"elm/`, `oak\elm/`, "/%oak"} {
		_, err := url.Parse("amqp://app:" + password + "@broker/")
		require.Error(t, err)
		for _, text := range withQuotedForms(t, err.Error()) {
			assert.NotRegexp(t, "oa|elm", Error(text))
			assert.Contains(t, Error(text), "invalid ")
		}
	}
}

// These are the messages of pgx 5.14, which this package may not import.
func TestErrorOfPgxLosesTheRestOfThePassword(t *testing.T) {
	for _, reason := range []string{
		`missing key/value separator "=" in URI query parameter: "«oak@db/shop»"`,
		`extra key/value separator "=" in URI query parameter: "«oak»"`,
		`invalid percent-encoded token: "«oak"%@db»"`,
		`forbidden value %00 in percent-encoded value: "«oak%00@db»"`,
		`unexpected spaces found in "«oak elm@db»", use percent-encoded spaces (%20) instead`,
	} {
		marked := "cannot parse `postgres://app:xxxxx@db/shop`: failed to parse as URL (" + reason + "), so no report"
		assertMarked(t, withQuotedForms(t, marked)...)
	}
	assert.NotContains(t, Error("cannot parse `postgres://app:xxxxx@oak& @@db/shop`: failed to parse as URL"), "oak")
}

func TestLongValueOfAKeyIsMasked(t *testing.T) {
	assertMarked(t,
		`backup --encrypt-key=«`+someUUID+`» --all: exit status 1`,
		`backup with key = "«TulipMaple/Oak+Elm==»": exit status 1`,
		`login with key=«1234123412341234»: refused`,
		`login with key=«tulip-maple-cedar».`,
		`send {"appKey": "«`+someUUID+`»"}: 401`,
	)
	assertMarked(t,
		`no object with key=Reports/January/Orders.csv`,
		`no object with key=reports/2027/january: 404`,
		`cache key=customer_profile_settings is missing`,
		`idempotency_key=order-2027-01-05 was used`,
		`no row with key=123412341234123`,
	)
}

func TestPassphraseLosesAllItsWords(t *testing.T) {
	assertMarked(t,
		`run with [GPG_PASSPHRASE=«tulip Maple 7 oak»]: exit status 2`,
		`run with GPG_PASSPHRASE=«tulip maple oak» GPG_TTY=none`,
		`passphrase=«tulip» was refused`,
		`passphrase=«tulip»: no such key`,
	)
}
