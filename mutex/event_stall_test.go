package mutex

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestStallsRememberOnlyRecentNames(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var s stalls
		began := time.Now()
		for i := range 3 * maxStalledNames {
			time.Sleep(time.Second)
			require.Equal(t, time.Since(began), s.add(fmt.Sprint(i), time.Now().Add(-time.Second)))
		}
		require.Len(t, s.names, maxStalledNames)

		time.Sleep(maxStallGap)
		name := s.names[0].name
		require.Zero(t, s.add(name, time.Now()))
		require.Equal(t, []stalledName{{name: name, since: time.Now(), latest: time.Now()}}, s.names)
	})
}
