package argv

import "testing"

func TestFieldInText(t *testing.T) {
	const row = `{"actor": {"login": "a"}, "a.b": 1, "a": 2}`
	for line, want := range map[string]string{
		"{actor.login}": "{actor.login}", "x/{actor.ids[0]/.}": "{actor.ids[0]/.}",
		"{actor.}": "", "{a.b}": "", "{other.login}": "", "${actor.login}": "", "{print actor.login}": "",
	} {
		template, err := Parse([]string{"echo", line}, false)
		if err != nil {
			t.Fatal(err)
		}
		if got, _ := template.FieldInText([]byte(row)); got != want {
			t.Errorf("%s: %q, want %q", line, got, want)
		}
	}
}
