package postgres

import (
	"errors"
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestSingleLineError(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"FAILED: it is\tbroken":                          "FAILED: it is broken",
		"login:\n\ta:1 (a): refused\n\ta:1 (a): refused": "login: a:1 (a): refused",
		"login:\n\ta:1 (a): tls error: server refused TLS connection\n\ta:1 (a): wrong password": "login: a:1 (a): wrong password",
		"login:\n\ta:1 (a): tls error: server refused TLS connection\n\tb:1 (b): refused":        "login: a:1 (a): tls error: server refused TLS connection b:1 (b): refused",
		"login: a:1 (a): tls error: server refused TLS connection":                               "login: a:1 (a): tls error: server refused TLS connection",
		"login: a:1 (a): received unexpected message: %!w(<nil>)":                                "login: a:1 (a): received unexpected message; is this the port of a PostgreSQL server?",
	} {
		assert.Equal(t, want, singleLineError{errors.New(text)}.Error())
	}
}
