package mssql

import (
	"net/netip"
	"strings"

	"github.com/microsoft/go-mssqldb/msdsn"

	"github.com/aaravsoft/leasehold/store/internal/dial"
)

// namesMode reports whether the driver is told whether to encrypt. If it is not, it gives the password to a server with
// any certificate, or without TLS.
func (a *address) namesMode() bool { return a.config.Parameters[msdsn.Encrypt] != "" }

// needsEncryption reports whether a connection string that names no mode gets encrypt=true, as in Microsoft's clients.
// The exception is a string that leads only to this machine and says nothing about the server's certificate, because a
// server for development has a self-signed one.
func (a *address) needsEncryption() bool {
	c := a.config
	remote := !isLoopback(c.Host)
	remotePartner := c.FailOverPartner != "" && !isLoopback(c.FailOverPartner)
	describesCertificate := c.Parameters[msdsn.Certificate] != "" ||
		c.Parameters[msdsn.ServerCertificate] != "" ||
		c.Parameters[msdsn.HostNameInCertificate] != ""
	return remote || remotePartner || describesCertificate
}

// isLoopback reports whether a host is localhost or a loopback address. It resolves no name, because a forged DNS response
// could then turn the encryption off.
func isLoopback(host string) bool {
	if ip, err := netip.ParseAddr(strings.Trim(host, "[]")); err == nil {
		return ip.IsLoopback()
	}
	return strings.EqualFold(host, "localhost")
}

// withEncryption adds encrypt=true to a validated connection string that names no mode. In the ADO.NET and ODBC formats,
// the parameter comes first, because a last value with a lone quote, such as a password, would swallow it.
func withEncryption(text string) string {
	if dsnSyntax.IsURL(text) {
		return withParameter(text, msdsn.Encrypt, "true")
	}
	if parameters, isODBC := strings.CutPrefix(text, "odbc:"); isODBC {
		return "odbc:encrypt=true;" + parameters
	}
	return "encrypt=true;" + text
}

// encrypted reports whether the driver will not connect without encryption.
func (a *address) encrypted() bool {
	return a.config.Encryption == msdsn.EncryptionRequired || a.config.Encryption == msdsn.EncryptionStrict
}

// protectsPassword reports whether the driver requires encryption or verifies the server. With encrypt=false, it still
// does the latter.
func (a *address) protectsPassword() bool { return a.encrypted() || dial.Verifies(a.config.TLSConfig) }

// exposesPasswordOf implements [server.Replica.ExposesPassword]. Only a replica on a loopback host can lack a mode. It gets
// the primary's password from Config.Password, or from a URL that has inherited the credentials.
func (a *address) exposesPasswordOf(primary *address) bool {
	if a.namesMode() {
		return false
	}
	if a.config.Password == "" {
		return a.cfg.Password != nil
	}
	return a.config.Password == primary.config.Password
}

// misnamesPartner reports whether the driver would expect another host's name in the failover partner's certificate. The
// driver reuses the first server's TLS configuration for the partner, also in the application's own pool.
func (a *address) misnamesPartner() bool {
	c := a.config
	hasOtherHost := c.FailOverPartner != "" && !strings.EqualFold(c.FailOverPartner, c.Host)
	checksName := c.TLSConfig != nil && !c.TLSConfig.InsecureSkipVerify
	return hasOtherHost && checksName && c.Parameters[msdsn.HostNameInCertificate] == ""
}
