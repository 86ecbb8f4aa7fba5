package redact

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// printedForms returns the texts of errors that show v, in all the ways in which a program may print it.
func printedForms(t *testing.T, v any) (texts []string) {
	t.Helper()
	compact, err := json.Marshal(v)
	require.NoError(t, err)
	indented, err := json.MarshalIndent(v, "", "\t")
	require.NoError(t, err)

	forms := []string{string(compact), string(indented)}
	for _, verb := range []string{"%v", "%+v", "%#v", "%q"} {
		forms = append(forms, fmt.Sprintf(verb, v))
	}
	for _, form := range forms {
		texts = append(texts, withQuotedForms(t, "send "+form+": status 502")...)
	}
	return texts
}

func TestSecretInAListIsMasked(t *testing.T) {
	for _, v := range []any{
		http.Header{"Accept": {"kept"}, "X-Api-Key": {"tulip"}},
		http.Header{"X-Api-Key": {someUUID, "tulip"}, "X-Trace": {"kept"}},
		http.Header{"Authorization": {"Basic tulipA=="}, "X-Trace": {"kept"}},
		http.Header{"Authorization": {"Bearer tulip7"}, "X-Auth-Token": {"maple"}, "X-Trace": {"kept"}},
		url.Values{"password": {"tulip maple"}, "user": {"kept"}},
		url.Values{"password": {"", "tulip"}, "user": {"kept"}},
		url.Values{"password": {`tu"lip]maple}oak\`}, "user": {"kept"}},
		url.Values{"client_secret": {"tulip"}, "grant": {"kept"}, "refresh_token": {"maple", "oak"}},
		map[string]any{"password": []any{"tulip"}, "user": "kept"},
	} {
		for _, text := range printedForms(t, v) {
			stored := Error(text)
			assert.NotRegexp(t, "lip|maple|oak|"+someUUID, stored, text)
			assert.Regexp(t, "(?s)kept.*status 502", stored, text)
		}
	}
}

func TestListWithoutASecretIsKept(t *testing.T) {
	for _, v := range []any{
		http.Header{"X-Request-Id": {someUUID}, "Idempotency-Key": {"order-7"}},
		url.Values{"fields": {"password", "token"}, "password_rules": {"length"}},
	} {
		for _, text := range printedForms(t, v) {
			assert.Equal(t, text, Error(text))
		}
	}
	assertMarked(t,
		`send {"password":[],"user":["app"]}: status 400`,
		`send {"password":[""],"user":["app"]}: status 400`,
		`send url.Values{"password":[]string(nil), "user":[]string{"app"}}: status 400`,
	)
}

func TestListOfAnotherProgramIsMasked(t *testing.T) {
	assertMarked(t,
		`got {"password" : [ «"tulip"» ], "user" : [ "app" ]}`,
		`got {'password': [«'tulip'»], 'user': ['app']}`,
		`got { password: [ «'tulip'» ], user: [ 'app' ] }`,
		`got {"password":[«123456»],"user":[654321]}`,
		`got {"password":[null,«"tulip"»],"user":["app"]}`,
	)
	assert.NotRegexp(t, "tulip|maple", Error(`got password=["tulip", "maple"]`))
}

func TestListThatIsCutOffIsMasked(t *testing.T) {
	assertMarked(t, `got {"password":[«"tulip","map»`)
	assert.NotContains(t, Error(`got {"password":["`+strings.Repeat("tulip ", maxExamined)+`"]}`), "tulip")
}

func TestNoteLosesASecretInAList(t *testing.T) {
	assert.Equal(t, `try {"token":[xxxxx]} next`, Note(`try {"token":["tulip"]} next`))
}
