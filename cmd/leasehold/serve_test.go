package main

import (
	"bufio"
	"bytes"
	"io"
	"net/http"
	"os"
	"regexp"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/store"
)

// startServe serves a store with the lock "nightly" until the test ends, and returns the server's address.
func startServe(t *testing.T) (listening string, env []string) {
	st, env := benchStore(t)
	_, err := st.Acquire(t.Context(), store.Claim{Name: "nightly", Owner: "web1/1", TTL: time.Hour})
	require.NoError(t, err)
	read, write, err := os.Pipe()
	require.NoError(t, err)
	defer read.Close()

	ended := make(chan int, 1)
	go func() {
		defer write.Close()
		ended <- run(t.Context(), []string{"serve", "--listen", "127.0.0.1:0"}, env, os.Stdin, write, os.Stderr)
	}()
	t.Cleanup(func() { assert.Zero(t, <-ended) })

	line, err := bufio.NewReader(read).ReadString('\n')
	require.NoError(t, err)
	return regexp.MustCompile(`127\.0\.0\.1:\d+`).FindString(line), env
}

func TestServeRespondsOnlyToLocalNames(t *testing.T) {
	t.Parallel()
	listening, env := startServe(t)

	for host, allowed := range map[string]bool{
		listening: true, "LOCALHOST": true, "[::1]:9000": true,
		"other.example": false, "localhost.example:7420": false, "127.0.0.1.example": false,
	} {
		request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+listening, nil)
		require.NoError(t, err)
		request.Host = host
		response, err := http.DefaultClient.Do(request)
		require.NoError(t, err)
		body, err := io.ReadAll(response.Body)
		response.Body.Close()
		require.NoError(t, err)
		assert.Equal(t, allowed, bytes.Contains(body, []byte("nightly")), host)
		assert.Equal(t, !allowed, response.StatusCode == http.StatusForbidden, host)
	}
	for listen, want := range map[string]int{listening: codeSystem, "": codeUsage, "8080": codeUsage, "127.0.0.1:99999": codeUsage} {
		code, _, errs := inProcess(t, env, "serve", "--listen", listen)
		assert.Equal(t, want, code, listen)
		assert.Contains(t, errs, "--listen")
	}
}

func TestServeCompressesIfTheClientAcceptsIt(t *testing.T) {
	t.Parallel()
	listening, _ := startServe(t)

	for _, acceptsGzip := range []bool{true, false} {
		transport := &http.Transport{DisableCompression: !acceptsGzip, DisableKeepAlives: true}
		request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+listening, nil)
		require.NoError(t, err)
		response, err := transport.RoundTrip(request)
		require.NoError(t, err)
		body, err := io.ReadAll(response.Body)
		response.Body.Close()
		require.NoError(t, err)

		assert.Equal(t, acceptsGzip, response.Uncompressed)
		assert.Contains(t, string(body), "nightly")
	}
}
