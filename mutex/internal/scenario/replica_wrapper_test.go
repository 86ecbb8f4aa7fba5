package scenario_test

import (
	"fmt"
	"log/slog"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/testkit/faultstore"
	. "github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/store"
	"github.com/aaravsoft/leasehold/store/memory"
)

func TestWarningAboutAWrapperThatHidesReplicas(t *testing.T) {
	type opaque struct{ store.Store }
	type extended struct{ *opaque }
	type forwarding struct {
		store.Store
		store.Confirmer
	}
	replicated, cycle := &pair{}, &opaque{}
	cycle.Store = cycle
	for name, tt := range map[string]struct{ st, culprit store.Store }{
		"a value":                     {opaque{replicated}, opaque{}},
		"a pointer":                   {&opaque{replicated}, &opaque{}},
		"embedded in another wrapper": {extended{&opaque{replicated}}, extended{}},
		"between correct wrappers":    {faultstore.Wrap(opaque{faultstore.Wrap(replicated)}), opaque{}},
		"no wrapper":                  {st: replicated},
		"no replicas":                 {st: opaque{memory.New()}},
		"with Unwrap":                 {st: faultstore.Wrap(replicated)},
		"with Confirm":                {st: forwarding{replicated, replicated}},
		"a stub with a nil interface": {st: opaque{}},
		"a stub with a nil wrapper":   {st: extended{}},
		"a stub with a nil store":     {st: struct{ *memory.Store }{}},
		"a cycle":                     {st: cycle},
	} {
		bubble(t, name, func(t *testing.T) {
			var log strings.Builder
			c, err := New(tt.st, Config{Logger: slog.New(slog.NewTextHandler(&log, nil))})
			require.NoError(t, err)
			require.NoError(t, c.Close(t.Context()))
			if tt.culprit == nil {
				require.Empty(t, log.String())
			} else {
				require.Contains(t, log.String(), fmt.Sprintf("the wrapper %T hides the store's replicas", tt.culprit))
			}
		})
	}
}
