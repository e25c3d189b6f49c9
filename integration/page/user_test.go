package page

import (
	"fmt"
	"slices"
	"testing"
)

// This file has what a user does and sees, on top of the browser's protocol.

// resize sets the width of the screen and its color scheme.
func (b *browser) resize(t *testing.T, width int, scheme string) {
	t.Helper()
	screen := map[string]any{"width": width, "height": 900, "deviceScaleFactor": 1, "mobile": width < 600}
	media := map[string]any{"features": []any{map[string]any{"name": "prefers-color-scheme", "value": scheme}}}
	if err := b.call("Emulation.setDeviceMetricsOverride", screen, nil); err != nil {
		t.Fatal(err)
	}
	if err := b.call("Emulation.setEmulatedMedia", media, nil); err != nil {
		t.Fatal(err)
	}
}

// holds waits until a JavaScript expression is true.
func (b *browser) holds(t testing.TB, expression string) {
	t.Helper()
	eventually(t, func() error {
		var is bool
		if err := b.eval("Boolean("+expression+")", &is); err != nil || is {
			return err
		}
		var dialog string
		_ = b.eval(`document.querySelector("#dialog[open]")?.innerText ?? ""`, &dialog) // only for the message
		return fmt.Errorf("not true: %s\n%s", expression, dialog)
	})
}

// openAsAdmin opens a recorded cluster, which takes any token, with all buttons.
func (b *browser) openAsAdmin(t *testing.T, url string) {
	t.Helper()
	b.open(t, url)
	b.holds(t, `(sessionStorage.setItem("clade-token", "any"), document.querySelector("#health"))`)
}

// visit goes to another page, and waits until it is drawn.
func (b *browser) visit(t *testing.T, page string) {
	t.Helper()
	b.holds(t, fmt.Sprintf(`(location.hash = %[1]q, document.querySelector(".page").dataset.key === %[1]q)`, "#/"+page))
}

// visibleTexts waits until check accepts the texts of the visible elements that match a selector.
func (b *browser) visibleTexts(t *testing.T, selector string, check func([]string) bool) {
	t.Helper()
	eventually(t, func() error {
		var texts []string
		err := b.eval(fmt.Sprintf(`[...document.querySelectorAll(%q)].filter((e) => e.checkVisibility())
			.map((e) => e.textContent.replaceAll("\u00a0", " "))`, selector), &texts)
		if err == nil && !check(texts) {
			err = fmt.Errorf("%s shows %q", selector, texts)
		}
		return err
	})
}

func (b *browser) shows(t *testing.T, selector string, want ...string) {
	t.Helper()
	b.visibleTexts(t, selector, func(texts []string) bool { return slices.Equal(texts, want) })
}

func (b *browser) counts(t *testing.T, selector string, want int) {
	t.Helper()
	b.visibleTexts(t, selector, func(texts []string) bool { return len(texts) == want })
}

// fill replaces the content of a field.
func (b *browser) fill(t testing.TB, selector, value string) {
	t.Helper()
	b.holds(t, fmt.Sprintf(`((field) => {
		field.value = %[2]q;
		field.dispatchEvent(new Event("input", {bubbles: true}));
		return field.value === %[2]q;
	})(document.querySelector(%[1]q))`, selector, value))
}

// begin clicks the button with a label inside some element, and fills in the dialog that opens.
// input has the names and values of fields by turns.
func (b *browser) begin(t testing.TB, within, label string, input ...string) {
	t.Helper()
	b.click(t, fmt.Sprintf("%s [data-action=%q]", within, label))
	for pair := range slices.Chunk(input, 2) {
		b.fill(t, "#dialog [name="+pair[0]+"]", pair[1])
	}
}

// submit presses the main button of the dialog as soon as it is enabled.
func (b *browser) submit(t testing.TB) {
	t.Helper()
	b.holds(t, `!document.querySelector("#dialog-go").disabled`)
	b.click(t, "#dialog-go")
}

// finish submits the dialog, and waits until the change has been made.
func (b *browser) finish(t testing.TB) {
	t.Helper()
	b.submit(t)
	b.holds(t, `!document.querySelector("#dialog[open] form") || !document.querySelector("#dialog-error").hidden`)
	var refusal string
	if err := b.eval(`document.querySelector("#dialog[open] .error")?.textContent ?? ""`, &refusal); err != nil ||
		refusal != "" {
		t.Fatal(refusal, err)
	}
}

// confirm finishes a destructive dialog. Its dry run must mention something, and its button must
// stay disabled until exactly the name is typed.
func (b *browser) confirm(t *testing.T, mentions, name string) {
	t.Helper()
	b.holds(t, fmt.Sprintf(`document.querySelector("#dialog-plan").textContent.includes(%q)`, mentions))
	b.fill(t, "#dialog [name=confirm]", name+"x")
	b.holds(t, `document.querySelector("#dialog-go").disabled`)
	b.fill(t, "#dialog [name=confirm]", name)
	b.finish(t)
}
