package live

import (
	"bytes"
	"errors"
	"fmt"
	"testing"

	ns "farm/internal/namespace"
)

// Yaegi renames unexported fields. On each way to package fmt, the text is that of the vm, or farm
// refuses.
func TestRenamedFieldsNeverAppearSilently(t *testing.T) {
	ways := []string{
		`fmt.Sprintf("%+v", v)`,
		`fmt.Sprintf("%#v", v)`,
		`fmt.Sprintf("%+v", &v)`,
		`fmt.Sprintf("%+v", any(v))`,
		`fmt.Sprintf("%#v", any(v))`,
		`fmt.Sprintf("%+v", []any{v})`,
		`fmt.Sprintf("%+v", []any{v}...)`,
		`fmt.Sprintf("%+[1]v", v)`,
		`fmt.Sprintf(fmt.Sprint("%+v"), v)`,
	}
	for _, setup := range []string{
		`v := []struct{ Name string; n int }{{"a", 1}}`,
		`v := struct{ Inner struct{ n int } }{}`,
		`v := struct{ n int; T time.Month }{}`,
		`v := map[struct{ x, y int }]int{{1, 2}: 3}`,
		`type P = struct{ x int }; v := [1]P{}`,
		`type P struct{ x int }; v := struct{ At P }{}`,
		`type P struct{ x int }; v := map[P]int{{1}: 2}`,
		`type P struct{ x int }; type Grid map[P]int; v := Grid{{1}: 2}`,
	} {
		for way, outcome := range formatOnYaegi(t, setup, ways...) {
			if outcome != "right" && outcome != "refused" {
				t.Errorf("%s; %s: %s", setup, way, outcome)
			}
		}
	}
}

func TestFieldsWithTheirOwnNamesArePrinted(t *testing.T) {
	for _, setup := range []string{
		`v := []struct{ Name string; At time.Time }{{}}`,
		`type Row struct{ Name string; At time.Time }; v := &Row{}`,
		`type P struct{ x int }; v := struct{ Next *P; C chan P }{}`,
	} {
		for _, outcome := range formatOnYaegi(t, setup, `fmt.Sprintf("%+v", v)`) {
			if outcome != "right" {
				t.Errorf("%s: %s", setup, outcome)
			}
		}
	}
}

func TestMissedMethodsOfMapKeysAreRefused(t *testing.T) {
	const setup = `type Level int
func (Level) String() string { return "high" }
func (Level) MarshalText() ([]byte, error) { return []byte("high"), nil }
func (l *Level) UnmarshalText([]byte) error { *l = 9; return nil }
type Code int
func (Code) MarshalJSON() ([]byte, error) { return []byte("0"), nil }
v := map[Level]int{1: 2}`
	for cell, want := range map[string]string{
		`fmt.Sprint(any(v))`:                                       "refused",
		`b, _ := json.Marshal(v); string(b)`:                       "refused",
		`b, _ := json.Marshal(any(v)); string(b)`:                  "refused",
		`json.Unmarshal([]byte("{\"3\":4}"), &v); v[9]`:            "refused",
		`b, _ := json.Marshal(any(map[Code]int{1: 2})); string(b)`: "right",
	} {
		if got := formatOnYaegi(t, setup, cell)[cell]; got != want {
			t.Errorf("%s: %s, want %s", cell, got, want)
		}
	}
}

// formatOnYaegi compares the results of cells with those of the vm. It returns "right", "refused"
// or the difference for each cell.
func formatOnYaegi(t *testing.T, setup string, cells ...string) map[string]string {
	vm, yaegi := newOn(t, ns.EngineVM, LoadOptions{}), newOn(t, ns.EngineYaegi, LoadOptions{})
	defer vm.Close()
	defer yaegi.Close()
	setup = `import ("encoding/json"; "fmt"; "time"); ` + setup
	mustRun(t, vm, setup)
	mustRun(t, yaegi, setup)
	outcomes := map[string]string{}
	for _, cell := range cells {
		want := mustRun(t, vm, cell)
		got, err := run(t, yaegi, cell)
		switch refusal, refused := errors.AsType[*ns.NotAllowedError](err); {
		case refused && !refusal.Internal:
			outcomes[cell] = "refused"
		case err == nil && bytes.Equal(got.JSON, want.JSON):
			outcomes[cell] = "right"
		default:
			outcomes[cell] = fmt.Sprintf("got %s, %v, want %s", got.JSON, err, want.JSON)
		}
	}
	return outcomes
}
