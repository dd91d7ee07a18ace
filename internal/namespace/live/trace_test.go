package live

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	ns "farm/internal/namespace"
)

func TestTraceOmitsGeneratedCall(t *testing.T) {
	for _, engine := range ns.Engines() {
		l := New(LoadOptions{})
		res, err := l.Run(t.Context(), ns.Run{Engine: engine, Source: "func F(n int) int { panic(n) }", Call: "F", Inputs: []json.RawMessage{[]byte("1")}})
		if got := fmt.Sprint(res.Results, err); !strings.Contains(got, "F:1") || strings.Contains(got, "cell:") {
			t.Errorf("%s: %s", engine, got)
		}
		l.Close()
	}
}
