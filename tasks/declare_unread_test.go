package tasks_test

import (
	"encoding/json"
	"errors"
	"strings"
	"testing"
	"time"

	"farm/tasks"
)

// checkUnread decodes a result as an Out. The error must name a missed key, or be nil if that is
// empty.
func checkUnread[Out any](t *testing.T, result, missed string) {
	t.Helper()
	_, err := tasks.Declare[int, Out]("h", tasks.Task{}).Decode(&tasks.Info{Handler: "h", State: tasks.Succeeded, Value: json.RawMessage(result)})
	switch {
	case missed == "" && err != nil:
		t.Errorf("%s: %v", result, err)
	case missed == "":
	case !errors.Is(err, tasks.ErrInvalid):
		t.Errorf("%s: the error is %v, want ErrInvalid", result, err)
	case !strings.Contains(err.Error(), `"`+missed+`"`):
		t.Errorf("%s: %v, want the field %s", result, err, missed)
	}
}

func TestDeclaredResultOfWhichNothingArrives(t *testing.T) {
	type quote struct {
		Net int
		At  time.Time
	}
	type wrapper struct{ Quote *quote }
	type embedding struct{ quote }
	checkUnread[quote](t, `{"Cents":990}`, "Cents")
	checkUnread[*quote](t, `{"Cents":990}`, "Cents")
	checkUnread[embedding](t, `{"Cents":990}`, "Cents")
	checkUnread[[]*quote](t, `[null,{"Cents":0},{"Cents":990}]`, "Cents")
	checkUnread[map[string]quote](t, `{"a":{"Cents":990}}`, "Cents")
	checkUnread[wrapper](t, `{"Quote":{"Cents":990}}`, "Cents")

	checkUnread[quote](t, `{"net":0,"Tax":19}`, "")
	checkUnread[embedding](t, `{"Net":0,"Tax":19}`, "")
	checkUnread[quote](t, `{"At":"2020-01-01T00:00:00Z","Tax":19}`, "")
	checkUnread[quote](t, `{"Tax":0}`, "")
	checkUnread[wrapper](t, `{"Quote":null,"Tax":19}`, "")
	checkUnread[struct{}](t, `{"Cents":990}`, "")
	checkUnread[any](t, `{"Cents":990}`, "")
	checkUnread[json.RawMessage](t, `{"Cents":990}`, "")
	checkUnread[[]quote](t, `[]`, "")
}

func TestDeclaredResultWithoutItsOptionalFields(t *testing.T) {
	type complaints struct {
		Count int                `json:",omitempty"`
		First struct{ Line int } `json:",omitzero"`
	}
	type required struct {
		complaints
		Total int
	}
	checkUnread[complaints](t, `{"Imported":20}`, "")
	checkUnread[[]complaints](t, `[{"Imported":20}]`, "")
	checkUnread[struct{ Rejected *[]int }](t, `{"Imported":20}`, "")
	checkUnread[struct{ Rejected []int }](t, `{"Imported":20}`, "Imported")
	checkUnread[complaints](t, `{"First":{"Row":3}}`, "Row")
	checkUnread[required](t, `{"Imported":20}`, "Imported")
}
