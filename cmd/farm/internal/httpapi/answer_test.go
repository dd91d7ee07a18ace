package httpapi

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"testing"

	"farm/cmd/farm/internal/view"
)

func TestAnswersWithLargeValues(t *testing.T) {
	text := func(s string) json.RawMessage { return json.RawMessage(`"` + strings.Repeat(s, smallValueBytes) + `"`) }
	for _, answer := range []any{
		view.VariableJSON{Value: text("a")},
		view.VariableJSON{Value: append(text("a"), '\n')},
		view.TaskJSON{Value: text("a"), Results: []json.RawMessage{text("b"), nil, text(""), text("c")}},
		ResultPage{Results: []Result{{Input: text("a"), Value: text("b")}, {}, {Value: text("c")}}},
		ResultPage{Results: []Result{}},
	} {
		w := httptest.NewRecorder()
		check(t, writeJSON(w, http.StatusOK, answer))
		want := string(must(json.Marshal(answer))(t)) + "\n"
		if w.Body.String() != want || w.Header().Get("Content-Length") != strconv.Itoa(len(want)) {
			t.Errorf("%T differs from encoding/json: %.200s", answer, w.Body)
		}
	}
}
