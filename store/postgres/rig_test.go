package postgres_test

import (
	"fmt"
	"net/url"
	"strings"
	"testing"
	"time"
)

// with adds a parameter to a connection string.
func with(dsn, name, value string) string {
	return change(dsn, func(u *url.URL) {
		q := u.Query()
		q.Set(name, value)
		u.RawQuery = strings.ReplaceAll(q.Encode(), "+", "%20") // the driver does not decode a plus as a space
	})
}

// as returns the connection string for another user.
func as(dsn, user string) string { return change(dsn, func(u *url.URL) { u.User = url.User(user) }) }

// newRole creates a user of the server, which is dropped at the end of the test.
func newRole(t *testing.T, dsn, options string) string {
	t.Helper()
	role := fmt.Sprintf("worker %d.%d", time.Now().UnixNano(), schemas.Add(1))
	exec(t, dsn, "CREATE ROLE "+quote(role)+" LOGIN "+options)
	t.Cleanup(func() { exec(t, dsn, "DROP OWNED BY "+quote(role)+"; DROP ROLE "+quote(role)) })
	return role
}

// newDatabase creates a database, which is dropped at the end of the test.
func newDatabase(t *testing.T, dsn string) string {
	t.Helper()
	name := fmt.Sprintf("site_%d_%d", time.Now().UnixNano(), schemas.Add(1))
	exec(t, dsn, "CREATE DATABASE "+name)
	t.Cleanup(func() { exec(t, dsn, "DROP DATABASE "+name+" WITH (FORCE)") })
	return name
}

func onDatabase(dsn, name string) string { return change(dsn, func(u *url.URL) { u.Path = name }) }

func change(dsn string, by func(*url.URL)) string {
	u, err := url.Parse(dsn)
	if err != nil {
		panic(err)
	}
	by(u)
	return u.String()
}
