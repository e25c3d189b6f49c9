package page

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"testing"
	"time"

	"clade/integration/need"
	"clade/integration/wait"
)

// callMax is the timeout of a DevTools call. It allows for a heavily loaded machine.
const callMax = 60 * time.Second

// errUncaught says that a script of the page has thrown an exception that nothing caught.
var errUncaught = errors.New("the page has a bug")

// browser is a private Chromium with one tab, driven by the DevTools protocol over two pipes.
type browser struct {
	to      *os.File
	from    *bufio.Reader
	pipe    *os.File // the file behind from
	last    int      // number of the newest call
	session string   // the tab's
}

// openBrowser starts Chromium, and skips the test where there is none.
func openBrowser(t testing.TB) *browser {
	t.Helper()
	path := need.Program(t, "chromium", "chromium")
	calls, to := pipe(t)
	from, answers := pipe(t)
	var log bytes.Buffer // read when the process has ended
	cmd := exec.Command(path, "--headless", "--remote-debugging-pipe", "--disable-gpu", "--disable-dev-shm-usage", "--no-first-run", "--disable-sync",
		"--disable-background-networking", "--disable-component-update", "--disable-default-apps", "--user-data-dir="+t.TempDir())
	if os.Geteuid() == 0 {
		cmd.Args = append(cmd.Args, "--no-sandbox") // Chromium's sandbox refuses root
	}
	// Without these addresses Chromium looks for the desktop of this machine.
	cmd.Env = append(os.Environ(), "DBUS_SYSTEM_BUS_ADDRESS=disabled:", "DBUS_SESSION_BUS_ADDRESS=disabled:")
	cmd.ExtraFiles = []*os.File{calls, answers} // Chromium expects them as descriptors 3 and 4
	cmd.Stderr = &log
	cmd.WaitDelay = 5 * time.Second
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	b := &browser{to: to, from: bufio.NewReader(from), pipe: from}
	t.Cleanup(func() {
		_ = to.Close() // Chromium exits when this pipe closes
		end := time.AfterFunc(10*time.Second, func() { _ = cmd.Process.Kill() })
		defer end.Stop()
		if err := cmd.Wait(); t.Failed() {
			t.Logf("chromium: %v\n%s", err, log.String())
		}
	})
	if err := errors.Join(calls.Close(), answers.Close()); err != nil {
		t.Fatal(err)
	}
	return b
}

// newTab gives a test a tab of its own. A tab remembers tokens by address, and a later cluster may
// get the port of an earlier one.
func (b *browser) newTab(t testing.TB) {
	t.Helper()
	var target struct{ TargetID string }
	var tab struct{ SessionID string }
	if err := b.call("Target.createTarget", map[string]any{"url": "about:blank"}, &target); err != nil {
		t.Fatal(err)
	}
	if err := b.call("Target.attachToTarget", map[string]any{"targetId": target.TargetID, "flatten": true}, &tab); err != nil {
		t.Fatal(err)
	}
	b.session = tab.SessionID
	t.Cleanup(func() {
		b.session = ""
		if err := b.call("Target.closeTarget", map[string]any{"targetId": target.TargetID}, nil); err != nil {
			t.Error(err)
		}
	})
	if err := b.call("Runtime.enable", struct{}{}, nil); err != nil {
		t.Fatal(err)
	}
}

func pipe(t testing.TB) (r, w *os.File) {
	t.Helper()
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _, _ = r.Close(), w.Close() }) // the test may have closed them
	return r, w
}

// call invokes a DevTools method, stores its result in out, and returns Chromium's error. Messages
// end with a zero byte.
func (b *browser) call(method string, params, out any) error {
	b.last++
	raw, err := json.Marshal(struct {
		ID      int    `json:"id"`
		Method  string `json:"method"`
		Params  any    `json:"params"`
		Session string `json:"sessionId,omitempty"`
	}{b.last, method, params, b.session})
	if err == nil {
		err = errors.Join(b.pipe.SetReadDeadline(time.Now().Add(callMax)), b.to.SetWriteDeadline(time.Now().Add(callMax)))
	}
	if err == nil {
		_, err = b.to.Write(append(raw, 0))
	}
	for err == nil {
		if raw, err = b.from.ReadBytes(0); err != nil {
			break
		}
		var m struct {
			ID     int
			Result json.RawMessage
			Error  *struct{ Message string }
			Method string
			Params json.RawMessage
		}
		if err = json.Unmarshal(raw[:len(raw)-1], &m); m.Method == "Runtime.exceptionThrown" {
			return fmt.Errorf("%w: %s", errUncaught, m.Params)
		}
		if err != nil || m.ID != b.last { // an event has no ID
			continue
		}
		if m.Error != nil {
			return fmt.Errorf("%s: %s", method, m.Error.Message)
		}
		if out == nil {
			return nil
		}
		return json.Unmarshal(m.Result, out)
	}
	return fmt.Errorf("chromium does not answer: %s: %w", method, err)
}

// open loads a page.
func (b *browser) open(t testing.TB, url string) {
	t.Helper()
	var r struct{ ErrorText string }
	if err := b.call("Page.navigate", map[string]any{"url": url}, &r); err != nil || r.ErrorText != "" {
		t.Fatalf("%s: %s %v", url, r.ErrorText, err)
	}
}

// eval evaluates JavaScript in the page, stores the value in out, and returns any exception.
func (b *browser) eval(script string, out any) error {
	var r struct {
		Result           struct{ Value json.RawMessage }
		ExceptionDetails *struct {
			Exception struct{ Description string }
		}
	}
	if err := b.call("Runtime.evaluate", map[string]any{"expression": script, "returnByValue": true}, &r); err != nil {
		return err // scripts cannot run while a page reloads
	}
	if r.ExceptionDetails != nil {
		return errors.New(r.ExceptionDetails.Exception.Description)
	}
	if out == nil {
		return nil
	}
	return json.Unmarshal(r.Result.Value, out)
}

// click waits until an element is there, and clicks it.
func (b *browser) click(t testing.TB, selector string) {
	t.Helper()
	eventually(t, func() error { return b.eval(fmt.Sprintf("document.querySelector(%q).click()", selector), nil) })
}

// eventually repeats f until it returns nil. An exception in the page ends the test immediately.
func eventually(t testing.TB, f func() error) {
	t.Helper()
	wait.NoError(t, func() error {
		err := f()
		if errors.Is(err, errUncaught) {
			t.Fatal(err)
		}
		return err
	})
}
