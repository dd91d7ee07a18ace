package manual

import "testing"

func TestRoffText(t *testing.T) {
	if got, want := RoffText(`.farm -o '\n' …`), `\&.farm \-o \(aq\en\(aq \[u2026]`; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
