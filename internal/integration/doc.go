// Package integration has the tests that combine the client with several stores and drivers, with real processes, or
// with real packet loss.
package integration
