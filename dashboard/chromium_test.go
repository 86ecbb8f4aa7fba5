package dashboard_test

import (
	"bufio"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// browser drives one tab of a headless Chromium through the DevTools protocol, over a pair of pipes.
type browser struct {
	t         *testing.T
	commands  *os.File
	responses *bufio.Reader
	session   string
	lastID    int
}

type params map[string]any

func startBrowser(t *testing.T) *browser {
	path, err := exec.LookPath("chromium")
	switch {
	case testing.Short():
		t.Skip("a browser takes seconds to start")
	case err != nil:
		t.Skip("chromium is not on the PATH")
	}
	profile, err := os.MkdirTemp("", "chromium") //nolint:usetesting // its child processes may still write there at the end
	require.NoError(t, err)
	cmd := exec.Command(path, "--headless", "--remote-debugging-pipe", "--user-data-dir="+profile, "--hide-scrollbars",
		"--disable-gpu", "--disable-quic", "--no-first-run", "--disable-background-networking", "--disable-component-update",
		"--disable-sync", "--disable-dev-shm-usage", "--no-startup-window", "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1")
	if os.Geteuid() == 0 {
		cmd.Args = append(cmd.Args, "--no-sandbox") // it does not start as root otherwise
	}
	in, commands, err := os.Pipe()
	require.NoError(t, err)
	responses, out, err := os.Pipe()
	require.NoError(t, err)
	var messages strings.Builder
	cmd.Env = append(os.Environ(), "HOME="+profile)
	cmd.Stderr, cmd.WaitDelay = &messages, time.Second
	passPipes(cmd, in, out)
	require.NoError(t, cmd.Start())
	in.Close()
	out.Close()
	stop := sync.OnceFunc(func() {
		commands.Close() // Chromium exits when its pipe is closed
		responses.Close()
		defer time.AfterFunc(10*time.Second, func() { cmd.Process.Kill() }).Stop()
		cmd.Wait()
		os.RemoveAll(profile)
	})
	t.Cleanup(stop)
	limit := time.AfterFunc(5*time.Minute, stop) // pipes have no deadlines on Windows
	t.Cleanup(func() { limit.Stop() })
	b := &browser{t: t, commands: commands, responses: bufio.NewReader(responses)}

	commands.WriteString(`{"id": 0, "method": "Browser.getVersion"}` + "\x00")
	if _, err := b.responses.Peek(1); err != nil {
		if stop(); strings.Contains(messages.String(), "sandbox") {
			t.Skipf("this system does not allow Chromium's sandbox: %s", &messages)
		}
		t.Fatalf("Chromium does not start: %v: %s", err, &messages)
	}
	tab := b.call("Target.createTarget", params{"url": "about:blank"}).TargetID
	b.session = b.call("Target.attachToTarget", params{"targetId": tab, "flatten": true}).SessionID
	return b
}

// result has the fields of all responses that the tests need.
type result struct {
	TargetID, SessionID string
	Data                []byte
	Result              struct{ Value any }
	Metrics             []struct {
		Name  string
		Value float64
	}
}

func (b *browser) try(method string, p params) (result, error) {
	b.t.Helper()
	b.lastID++
	command, err := json.Marshal(params{"id": b.lastID, "sessionId": b.session, "method": method, "params": p})
	require.NoError(b.t, err)
	_, err = b.commands.Write(append(command, 0))
	require.NoError(b.t, err)
	for {
		text, err := b.responses.ReadBytes(0)
		require.NoError(b.t, err, method)
		var response struct {
			ID     int
			Result result
			Error  json.RawMessage
		}
		require.NoError(b.t, json.Unmarshal(text[:len(text)-1], &response))
		switch {
		case response.ID != b.lastID: // an event
		case response.Error != nil:
			return result{}, fmt.Errorf("%s: %s", method, response.Error)
		default:
			return response.Result, nil
		}
	}
}

func (b *browser) call(method string, p params) result {
	b.t.Helper()
	r, err := b.try(method, p)
	require.NoError(b.t, err)
	return r
}

// await waits until a condition in JavaScript is true. In it, $ finds one element and $$ all.
func (b *browser) await(condition string) {
	b.t.Helper()
	for end := time.Now().Add(time.Minute); time.Now().Before(end); time.Sleep(20 * time.Millisecond) {
		r, _ := b.try("Runtime.evaluate", params{"expression": condition, "includeCommandLineAPI": true}) // fails while a page loads
		if r.Result.Value == true {
			return
		}
	}
	require.Fail(b.t, "never true", condition)
}

func (b *browser) open(url string) {
	b.call("Page.navigate", params{"url": url})
	b.await(`document.readyState == "complete" && !$("#pause").hidden`)
}

func (b *browser) press(keys ...string) {
	for _, key := range keys {
		event := params{"type": "keyDown", "key": key, "text": key}
		if code, named := map[string]rune{"Tab": '\t', "Enter": '\r'}[key]; named {
			event["windowsVirtualKeyCode"], event["text"] = code, string(code)
		}
		b.call("Input.dispatchKeyEvent", event)
	}
}

func (b *browser) emulate(width, height int, scheme string) {
	b.call("Emulation.setDeviceMetricsOverride", params{"width": width, "height": height, "deviceScaleFactor": 1.5, "mobile": false})
	b.call("Emulation.setEmulatedMedia", params{"features": []params{
		{"name": "prefers-color-scheme", "value": scheme}, {"name": "prefers-reduced-motion", "value": "no-preference"},
	}})
}
