package humanize

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
)

func TestSpan(t *testing.T) {
	t.Parallel()
	for d, want := range map[time.Duration]string{
		-1:                       "0s",
		1234567:                  "1ms",
		1260 * time.Millisecond:  "1.3s",
		12600 * time.Millisecond: "12s",
		90 * time.Second:         "1m30s",
		3 * time.Minute:          "3m",
		time.Hour + time.Second:  "1h",
		30 * time.Hour:           "1d6h",
	} {
		assert.Equal(t, want, Span(d))
	}
}

func TestTextKeepsWhatPeopleWrite(t *testing.T) {
	for _, text := range []string{
		`"so" é 日本`, `CORP\web1`, `C:\users\u0041`, "می\u200cخواهم", "👩\u200d💻", "❤\ufe0f", "\u0600١", "\ufffd",
		"🏴\U000e0067\U000e0062\U000e0073\U000e0063\U000e0074\U000e007f", "\U0001FAE9",
	} {
		assert.Equal(t, text, Text(text))
		assert.Equal(t, text, Unescape(text))
	}
}

func TestTextEscapesWhatControlsOrHides(t *testing.T) {
	assert.Equal(t, `\x1b]0;title\a\r\n\x9b\u009b\x7f`, Text("\x1b]0;title\a\r\n\x9b\u009b\x7f"))
	const name, shown = "a\u202e\u2066\u2028\u200b\ufeff\U000e0001b", `a\u202e\u2066\u2028\u200b\ufeff\U000e0001b`
	assert.Equal(t, shown, Text(name))
	assert.Equal(t, name, Unescape(shown))
}
