package main

import (
	"crypto/x509"
	"runtime/metrics"

	"github.com/aaravsoft/leasehold/store"
)

// watchCertificates returns a function that warns if the CLI has since accepted a certificate that a service would
// reject (see the go:debug line in main.go). It asks the runtime instead of the store, which covers every driver, host
// and replica, and also SQL Server connections that encrypt only their login.
func watchCertificates() (findings func() []store.Finding) {
	// Some systems trust an authority with a negative serial number, which a service simply skips. The authorities are
	// loaded only once, so loading them now keeps them out of the count.
	_, _ = x509.SystemCertPool()
	before := negativeSerials()

	return func() []store.Finding {
		if negativeSerials() == before {
			return nil
		}
		return []store.Finding{{
			Check: "certificate",
			Found: "a certificate has a negative serial number: the CLI accepts that, but other Go programs do not",
			Remedy: "give the server a new certificate, or run your services with GODEBUG=x509negativeserial=1; " +
				"otherwise they cannot connect",
		}}
	}
}

// negativeSerials returns how often the process has accepted a certificate with a negative serial number.
func negativeSerials() uint64 {
	samples := []metrics.Sample{{Name: "/godebug/non-default-behavior/x509negativeserial:events"}}
	metrics.Read(samples)
	if samples[0].Value.Kind() != metrics.KindUint64 {
		return 0
	}
	return samples[0].Value.Uint64()
}
