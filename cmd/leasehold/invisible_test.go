package main

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/store"
)

func TestInvisibleCharacterIsNamed(t *testing.T) {
	for _, r := range "\ufeff\u200b\u2060\u00ad\u200e\u202a\u2066\u200d\u200c\ufe0f\u034f\u3164\U000E0020\U000E007F" {
		for _, form := range []string{"%cnightly", "night%cly", "nightly%c", "cafe\u0301%c", "отчёт%c", "レポート%c", "%c👩"} {
			name := fmt.Sprintf(form, r)
			assert.ErrorContains(t, checkVisible(name), fmt.Sprintf("%U", r), "%+q", name)
		}
	}
	assert.ErrorContains(t, checkVisible("\ufeffnightly"), "without BOM")
	assert.Error(t, checkVisible("nightly\u200d\u200d"))
	assert.Error(t, checkVisible("報告\u200d"))
}

func TestNamesInOtherScriptsAreVisible(t *testing.T) {
	for what, name := range map[string]string{
		"German":                "Größe prüfen",
		"a combining accent":    "cafe\u0301",
		"a family":              "👨\u200d👩\u200d👧",
		"a heart on fire":       "❤\ufe0f\u200d🔥",
		"a skin tone":           "👩🏽\u200d💻",
		"a keycap":              "step 1\ufe0f\u20e3",
		"the flag of Wales":     "🏴\U000E0067\U000E0062\U000E0077\U000E006C\U000E0073\U000E007F",
		"Persian":               "گزارش\u200cها",
		"Persian after Latin":   "PDF\u200cها",
		"an Arabic number sign": "\u0600١٢",
		"Sinhala":               "ශ්\u200dරී",
		"Malayalam":             "അവന്\u200d",
		"a variant of a kanji":  "葛\U000E0100城",
	} {
		assert.NoError(t, checkVisible(name), what)
	}
}

func TestInvisibleNameTakesNoLock(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	for _, args := range [][]string{
		{"run", "deploy\u200b", "--", "true"},
		{"acquire", "deploy\u200b", "--for", "1h"},
		{"pause", "deploy\u200b", "--for", "1h", "--slots", "1"},
	} {
		code, _, errs := inProcess(t, w.env, args...)
		assert.Equal(t, codeUsage, code, args)
		assert.Contains(t, errs, "U+200B", args)
	}
	w.requireEmpty()

	_, handle, _ := inProcess(t, w.env, "acquire", "deploy", "--for", "1h", "--quiet")
	code, _, errs := inProcess(t, w.env, "release", "\ufeff"+handle)
	assert.Zero(t, code)
	assert.Empty(t, errs, "a byte order mark before a handle is ignored")
}

func TestOperatorCanFreeAnInvisibleName(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	claim := store.Claim{Name: "\ufeffdeploy", Owner: store.NewOwner("service"), TTL: time.Hour}
	_, err := w.st.Acquire(t.Context(), claim)
	require.NoError(t, err)

	for _, args := range [][]string{{"show", claim.Name}, {"break", claim.Name, "--owner", claim.Owner, "--now"}} {
		code, _, errs := inProcess(t, w.env, args...)
		assert.Zero(t, code, errs)
		assert.Contains(t, errs, "byte order mark")
	}
	w.requireEmpty()
}
