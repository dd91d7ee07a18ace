package tasks_test

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/big"
	"net/url"
	"strings"
	"testing"
	"time"

	"farm/internal/testutil/faketime"
	"farm/tasks"
	"farm/tasks/taskstest"
)

// checkReturned lets a declared handler return a result, with which its task succeeds. The errors
// of its readers and the log must contain the wanted text, or be empty like that.
func checkReturned[Out any](t *testing.T, result Out, wantErr, wantLog string) {
	t.Helper()
	faketime.Test(t, func(t *testing.T) {
		farm, mux := taskstest.New(t), tasks.NewMux()
		h := tasks.Declare[int, Out]("h", tasks.Task{Retries: 2})
		h.Handle(mux, func(context.Context, int) (Out, error) { return result, nil })
		farm.Serve(mux, tasks.WorkerOptions{})
		info, err := farm.Client().Run(t.Context(), h.Task(0))
		if err != nil {
			t.Fatal(err)
		}
		_, decodeErr := h.Decode(info)
		_, resultErr := h.Result(t.Context(), farm.Client(), info.ID)
		_, callErr := h.Call(t.Context(), farm.Client(), 0)
		for reader, err := range map[string]error{"Decode": decodeErr, "Result": resultErr, "Call": callErr} {
			if !strings.Contains(fmt.Sprint(err), cmp.Or(wantErr, "<nil>")) {
				t.Errorf("%#v: %s returns %v, want %q", result, reader, err, wantErr)
			}
		}
		if log := info.Stdout + info.Stderr; !strings.Contains(log, wantLog) || (log == "") != (wantLog == "") {
			t.Errorf("%#v: the log is %q, want %q", result, log, wantLog)
		}
	})
}

func TestDeclaredResultArrivesOrSaysWhatIsLost(t *testing.T) {
	type money struct{ cents int64 }
	type bill struct {
		Customer string
		Total    money
		Due      time.Time
		Large    big.Int
		cache    int
	}
	type event struct {
		time.Time
		Name string
	}
	checkReturned[any](t, bill{Total: money{990}}, "field cents", "field cents")
	checkReturned[any](t, map[string][]*bill{"a": {nil, {Total: money{990}}}}, "field cents", "field cents")
	checkReturned[any](t, money{990}, "field cents", "field cents")
	checkReturned[any](t, event{time.Unix(1e9, 0), "a"}, "field Name", "field Name")
	checkReturned(t, map[string]any{"id": int64(1<<62 + 1)}, "4611686018427387905", "")

	checkReturned[any](t, bill{Customer: "ann", cache: 1}, "", "field cache")

	checkReturned[any](t, &bill{Customer: "ann", Due: time.Unix(1e9, 0), Large: *big.NewInt(7)}, "", "")
	checkReturned(t, event{Time: time.Unix(1e9, 0)}, "", "")
	checkReturned(t, map[string]any{"id": 7, "price": json.Number("1.50"), "problem": errors.New("late")}, "", "")

	type sale struct {
		Amount int `json:"Amount (€)"`
		Note   any
	}
	checkReturned(t, sale{4, struct{}{}}, "", "")
}

// refusalOf returns the panic of Declare for a result type, or nil.
func refusalOf[Out any]() (refusal any) {
	defer func() { refusal = recover() }()
	tasks.Declare[int, Out]("h", tasks.Task{})
	return nil
}

func TestDeclareRefusesAResultTypeThatLosesData(t *testing.T) {
	type bill struct {
		Customer string
		cents    int64 //nolint:unused // only the type matters
	}
	type page struct {
		Due   time.Time
		Link  url.URL // its user cannot change this type
		cache int     `json:"-"` //nolint:unused // only the type matters
	}
	for _, refusal := range []any{refusalOf[bill](), refusalOf[map[string][]*bill](), refusalOf[struct{ bill }]()} {
		if !strings.Contains(fmt.Sprint(refusal), "the field cents") {
			t.Errorf("the refusal is %v", refusal)
		}
	}
	if refusal := refusalOf[page](); refusal != nil {
		t.Error(refusal)
	}
}

func TestDeclaredResultReportsItsLossAfterAFullLog(t *testing.T) {
	type money struct{ cents int64 }
	faketime.Test(t, func(t *testing.T) {
		farm, mux := taskstest.New(t), tasks.NewMux()
		h := tasks.Declare[int, any]("h", tasks.Task{})
		h.Handle(mux, func(ctx context.Context, size int) (any, error) {
			tasks.FromContext(ctx).Log("%s", strings.Repeat("x", size))
			return money{990}, nil
		})
		farm.Serve(mux, tasks.WorkerOptions{})
		if got, err := h.Call(t.Context(), farm.Client(), 100<<10); !errors.Is(err, tasks.ErrInvalid) {
			t.Errorf("Call returns %v, %v", got, err)
		}
	})
}
