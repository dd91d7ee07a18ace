package console

import (
	"encoding/json"
	"errors"
	"strings"
	"testing"
)

func TestNumbersInTemplates(t *testing.T) {
	const refused = "an error"
	for _, c := range []struct{ value, template, want string }{
		{`-5`, `{{lt .value 0}} {{le .value -5}} {{gt .value -5.5}} {{ge .value 0}} {{eq .value 1 -5.0}} {{ne .value -5}}`, "true true true false true false"},
		{`[9, 10]`, `{{lt (index .value 0) (index .value 1)}}`, "true"},
		{`{"a": {"b": 0.1}}`, `{{eq .value.a.b 0.1}} {{lt .value.a.b 1}} {{lt .value.a.b .seconds}}`, "true true true"},
		{`9007199254740993`, `{{gt .value 9007199254740992}} {{.value}}`, "true 9007199254740993"},
		{`18446744073709551615`, `{{gt .value -1}} {{gt .value .count}}`, "true true"},
		{`null`, `{{gt .seconds 2}} {{lt .count 3.5}} {{eq .count 3}} {{eq .value 0}} {{eq .value nil}}`, "true true true false true"},
		{`[0, 0.00, -0, 0e3, 2]`, `{{range .value}}{{if .}}yes{{else}}{{.}} {{eq . 0}} {{end}}{{end}}`, "0 true 0.00 true -0 true 0e3 true yes"},
		{`[0.0, 1000000.50, 1e+21]`, `{{.value}} {{json .value}} {{join "/" .value}}`, "[0.0 1000000.50 1e+21] [0.0,1000000.50,1e+21] 0.0/1000000.50/1e+21"},
		{`[0, 42]`, `{{range .value}}{{printf "%3d|%.1f|%-3s|" . . .}}{{end}}`, "  0|0.0|0  | 42|42.0|42 |"},
		{`10`, `{{eq .value "10"}} {{lt .value "9"}} {{eq .value "ten"}} {{eq .value true}}`, "true false false false"},
		{`"010\n"`, `{{gt .value 9}} {{gt .value "9"}}`, "true false"},
		{`"NaN"`, `{{lt .value 0}} {{ge .value 0}} {{eq .value 0}} {{ne .value 0}}`, "false false false true"},
		{`true`, `{{eq .value true}} {{ne .value false}}`, "true true"},
		{`[1]`, `{{eq .value nil}}`, "false"},
		{`[1]`, `{{eq .value 1}}`, refused},
		{`"ten"`, `{{lt .value 1}}`, refused},
		{`null`, `{{lt .value 1}}`, refused},
	} {
		parsed, err := ParseTemplate(c.template)
		if err != nil {
			t.Fatal(err)
		}
		var out strings.Builder
		err = Execute(&out, parsed, struct {
			Value   json.RawMessage `json:"value"`
			Seconds float64         `json:"seconds"`
			Count   uint64          `json:"count"`
		}{json.RawMessage(c.value), 2.5, 3})
		got := strings.TrimSuffix(out.String(), "\n")
		if errors.Is(err, ErrTemplate) {
			got = refused
		}
		if got != c.want {
			t.Errorf("%s with %s: %q (%v), want %q", c.template, c.value, got, err, c.want)
		}
	}
}
