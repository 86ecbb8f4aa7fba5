package mysql

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"regexp"
	"testing"

	"github.com/go-sql-driver/mysql"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/database/servererr"
	"github.com/aaravsoft/leasehold/store"
)

func TestUnreadableTokenCounterIsAnOutageAtFirst(t *testing.T) {
	err := &mysql.MySQLError{Number: 1467}
	for mayBeOutage, want := range map[bool]error{true: store.ErrUnavailable, false: store.ErrMisconfigured} {
		require.ErrorIs(t, meaningOf(err).Classify(t.Context(), servererr.Failure{Op: "acquire", MayBeOutage: mayBeOutage, Err: err}), want)
	}
}

func TestRouterWithConnectionSharingIsAMisconfiguration(t *testing.T) {
	reported := &mysql.MySQLError{Number: 4501}
	err := meaningOf(reported).Classify(t.Context(), servererr.Failure{Op: "acquire", Err: reported})

	require.ErrorIs(t, err, store.ErrMisconfigured)
	require.ErrorContains(t, err, "connect to the server itself")
}

func TestProxySQLWithoutARuleIsAMisconfiguration(t *testing.T) {
	reported := &mysql.MySQLError{Number: 9006}
	err := meaningOf(reported).Classify(t.Context(), servererr.Failure{Op: "get", MayBeOutage: true, Err: reported})

	require.ErrorIs(t, err, store.ErrMisconfigured)
	require.ErrorContains(t, err, "sends all statements of that user to the primary")
}

func TestProxySQLSeesOnlyATimeoutThatIsANumber(t *testing.T) {
	skipped := regexp.MustCompile(`/\*.*?\*/`) // ProxySQL skips only a comment without a line break
	for _, statement := range []string{fmt.Sprintf(limitIdleSQL, 30), restoreIdleSQL} {
		require.Regexp(t, `^SET wait_timeout = +[1-9]\d* *$`, skipped.ReplaceAllString(statement, ""))
	}
}

func TestUntrustedCertificateMeansTheSameOnLinuxAndMacOS(t *testing.T) {
	for _, cause := range []error{x509.UnknownAuthorityError{}, errors.New("x509: “db” certificate is not trusted")} {
		require.Equal(t, wrongTLS, meaningOf(&tls.CertificateVerificationError{Err: cause}), cause)
	}
}
