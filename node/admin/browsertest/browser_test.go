package browsertest

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/chromedp/chromedp"
)

// patience limits every wait. It is long because the machine may be loaded.
const patience = 2 * time.Minute

type browser struct {
	t   *testing.T
	ctx context.Context
}

func newBrowser(t *testing.T) *browser {
	path, err := exec.LookPath("chromium")
	if err != nil {
		t.Fatalf("this test needs Chromium, such as Debian's package chromium: %v", err)
	}
	options := append(chromedp.DefaultExecAllocatorOptions[:],
		chromedp.ExecPath(path), chromedp.DisableGPU, chromedp.WSURLReadTimeout(patience),
		chromedp.Flag("disable-quic", true), chromedp.Flag("disable-component-update", true),
		chromedp.Flag("hide-scrollbars", true),
		chromedp.Flag("host-resolver-rules", "MAP * ~NOTFOUND, EXCLUDE 127.0.0.1"),
		chromedp.Flag("no-sandbox", os.Geteuid() == 0), // Chromium has no sandbox for root.
	)
	ctx, stopBrowser := chromedp.NewExecAllocator(context.Background(), options...)
	t.Cleanup(stopBrowser)
	ctx, closeTab := chromedp.NewContext(ctx)
	t.Cleanup(closeTab)
	if err := chromedp.Do(ctx, chromedp.EmulateViewport(1200, 700)); err != nil {
		t.Fatalf("start Chromium: %v", err)
	}
	return &browser{t, ctx}
}

func run[T any](b *browser, action chromedp.Action[T]) T {
	b.t.Helper()
	ctx, cancel := context.WithTimeout(b.ctx, patience)
	defer cancel()
	result, err := chromedp.Run(ctx, action)
	if err != nil {
		b.t.Fatal(err)
	}
	return result
}

// open loads an address without waiting for the page, which may navigate again by itself.
func (b *browser) open(url string) {
	b.t.Helper()
	run(b, chromedp.Evaluate[bool]("window.leaving = true, location.assign('"+url+"'), true"))
	b.await("the page has loaded", "!window.leaving")
}

// await waits until an expression is true in a loaded page. It survives navigations, during which
// evaluation fails.
func (b *browser) await(what, expression string) {
	b.t.Helper()
	ctx, cancel := context.WithTimeout(b.ctx, patience)
	defer cancel()
	for tick := time.Tick(100 * time.Millisecond); ; {
		ok, err := chromedp.Run(ctx, chromedp.Evaluate[bool]("document.readyState == 'complete' && Boolean("+expression+")"))
		if ok {
			return
		}
		select {
		case <-tick:
		case <-ctx.Done():
			b.t.Fatalf("gave up waiting until %s (%v); the page says:\n%s", what, err, run(b, chromedp.Evaluate[string]("document.body.innerText")))
		}
	}
}

func (b *browser) awaitText(text string) {
	b.t.Helper()
	b.await("the page says "+text, "document.body.innerText.includes(`"+text+"`)")
}

// press focuses an element and presses Enter.
func (b *browser) press(selector string) {
	b.t.Helper()
	b.await("there is "+selector, "(document.querySelector(`"+selector+"`).focus(), true)")
	run(b, chromedp.KeyEvent("\r"))
}

// enter types a text into a field and presses Enter.
func (b *browser) enter(selector, text string) {
	b.t.Helper()
	b.await("there is "+selector, "(document.querySelector(`"+selector+"`).focus(), true)")
	run(b, chromedp.KeyEvent(text+"\r"))
}

func (b *browser) screenshot(name string) {
	b.t.Helper()
	if dir := os.Getenv("OARLOCK_SCREENSHOTS"); dir != "" {
		if err := os.WriteFile(filepath.Join(dir, name+".png"), run(b, chromedp.FullScreenshot(100)), 0o644); err != nil {
			b.t.Fatal(err)
		}
	}
}
