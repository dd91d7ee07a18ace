package live

import (
	"testing"

	"farm/internal/namespace"
)

// The JSON of an error contains its exported fields. An error without exported fields
// becomes its text. Shared memory makes no difference.
func TestErrorVariablesAsJSON(t *testing.T) {
	const fault = "type Fault struct{ Code int; cause error }\nfunc (f *Fault) Error() string { return \"fault\" }\n"
	for source, want := range map[string]string{
		fault + "var err error = &Fault{1, nil}":                                              `{"Code":1}`,
		fault + "culprit := &Fault{2, nil}\nvar err error = culprit":                          `{"Code":2}`,
		fault + "culprit := &Fault{3, nil}\nculprit.cause = culprit\nvar err error = culprit": `{"Code":3}`,
		"import \"errors\"\nerr := errors.New(\"gone\")":                                      `"gone"`,
		"import \"io\"\nerr := io.EOF":                                                        `"EOF"`,
		"import \"encoding/json\"\nerr := json.Unmarshal([]byte(`1`), 2)":                     `{"Type":{}}`,
		"import (\"encoding/json\"; \"math\")\n_, err := json.Marshal(math.NaN())":            `{"Value":{},"Str":"NaN"}`,
		"var err error": "null",
	} {
		a := New(LoadOptions{})
		if _, err := a.Run(t.Context(), namespace.Run{Source: source}); err != nil {
			t.Fatal(err)
		}
		if j, _, err := namespace.GetJSON(a.Items(), "err"); err != nil || string(j) != want {
			t.Errorf("%s: %s, %v, want %s", source, j, err, want)
		}
		a.Close()
	}
}
