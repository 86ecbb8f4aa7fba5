package handle

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/store"
)

// Users store handles, and rows outlive an upgrade, so later releases must read both exactly like this.
func TestVersion1(t *testing.T) {
	h, err := Parse("lh1_dHdlbHZlIGJ5dGVzADbugGRlcGxveeVMG3w")
	require.NoError(t, err)
	assert.Equal(t, Handle{Name: "deploy", Duration: time.Hour, secret: [secretBytes]byte([]byte("twelve bytes"))}, h)
	assert.True(t, h.Owns(store.Lease{Owner: "detached/bifrmocrdn367am7/7h2k7q2rmbtd4x5c"}))
	assert.True(t, h.Owns(store.Lease{Owner: "borrowed/bifrmocrdn367am7/web1:4711/7h2k7q2rmbtd4x5c"}))
}

func TestEveryValidHandleIsAccepted(t *testing.T) {
	for _, name := range []string{"a", "doc/42?x=1&y=\"2\"", "-n", "größe 😀", strings.Repeat("語", 200), strings.Repeat("😀", 100)} {
		for _, d := range []time.Duration{MinDuration, time.Second + time.Nanosecond, MaxDuration} {
			h := New(name, d)
			assert.Regexp(t, `^lh1_[A-Za-z0-9_-]+$`, h.Encode())
			for _, mark := range []string{"", "\ufeff", "\xff\xfe"} {
				parsed, err := Parse(mark + " \t\u00a0" + h.Encode() + "\r\n")
				require.NoError(t, err)
				assert.Equal(t, h, parsed)
			}
		}
	}
}

func TestParseSaysWhatIsWrong(t *testing.T) {
	good := New("deploy", time.Hour).Encode()
	for _, c := range []struct{ text, want string }{
		{" \n", "empty"},
		{good + strings.Repeat("A", 1<<20), "no handle has more than"},
		{"lh2_" + good[len(prefix):], "upgrade leasehold"},
		{"deploy", "does not begin with lh1_"},
		{`"` + good + `"`, "does not begin with lh1_"},
		{good + good, "damaged"},
		{good[:20] + "\n" + good[20:], "damaged"},
		{New("deploy", MinDuration-time.Millisecond).Encode(), "damaged"},
		{New("deploy", MaxDuration+time.Millisecond).Encode(), "damaged"},
		{New("", time.Hour).Encode(), "damaged"},
		{New("a\x1b[2J", time.Hour).Encode(), "damaged"},
		{New(store.Place("deploy"), time.Hour).Encode(), "damaged"},
	} {
		_, err := Parse(c.text)
		require.ErrorIs(t, err, store.ErrInvalid)
		require.ErrorContains(t, err, c.want)
		assert.NotContains(t, err.Error(), good[len(prefix):20], "errors must not show the secret")
	}
}

func TestEveryTruncationAndTypoIsNoticed(t *testing.T) {
	good := New("invoice/7", time.Hour).Encode()
	for i := range len(good) {
		_, err := Parse(good[:i])
		require.ErrorIs(t, err, store.ErrInvalid)
		for c := range byte(128) {
			if c != good[i] {
				_, err := Parse(good[:i] + string(c) + good[i+1:])
				require.ErrorIs(t, err, store.ErrInvalid, "%q at %d", c, i)
			}
		}
	}
}

func TestAnEditedHandleOwnsNothing(t *testing.T) {
	h := New("deploy", time.Hour)
	row := store.Lease{Owner: h.NewDetachedOwner("web1")}
	longer, renamed := h, h
	longer.Duration, renamed.Name = MaxDuration, "Deploy"
	assert.True(t, h.Owns(row))
	for _, other := range []Handle{longer, renamed, New(h.Name, h.Duration)} {
		assert.False(t, other.Owns(row))
	}
}

func TestOwnersSurviveABreak(t *testing.T) {
	h := New("deploy", time.Hour)
	for _, instance := range []string{"web1:4711", strings.Repeat("x", 111), "x" + strings.Repeat("😀", 55)} {
		owner := h.NewBorrowedOwner(instance)
		require.NoError(t, store.ValidateOwner(owner))
		assert.True(t, h.InUse(store.Lease{Owner: store.BrokenOwner(owner), Left: time.Hour + 1}))
	}
}

func TestInUse(t *testing.T) {
	h := New("deploy", time.Hour)
	assert.False(t, h.InUse(store.Lease{Owner: h.NewBorrowedOwner("web1"), Left: time.Hour}))
	assert.False(t, h.InUse(store.Lease{Owner: h.NewDetachedOwner("web1"), Left: 2 * time.Hour}), "the clock was set back")
}

func TestOwnersForPeople(t *testing.T) {
	h := New("deploy", time.Hour)
	assert.Regexp(t, `^borrowed/web1/[a-z2-7]{16}$`, WithoutID(h.NewBorrowedOwner("web1")))
	ordinary := store.NewOwner("detached")
	assert.Equal(t, ordinary, WithoutID(ordinary))
}
