package job

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"farm/cmd/farm/internal/view/console"
	"farm/tasks"
)

type writerFunc func([]byte) error

func (f writerFunc) Write(b []byte) (int, error) { return len(b), f(b) }

// writeResults writes the outcomes that each yields to standard output. Messages go to out too.
func writeResults(t *testing.T, out writerFunc, each func(yield func(tasks.InputResult, error) bool)) error {
	t.Helper()
	r, err := (&actions{io: &console.Streams{Out: out, Err: out}}).openResults(outOptions{}, 0)
	if err != nil {
		t.Fatal(err)
	}
	_, err = r.addAll(each, -1)
	return err
}

// Standard output gets few writes of whole lines, and each result before the message about a later
// one.
func TestResultsShareWrites(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const n, failing = 10_000, 5_000
		var writes []string
		err := writeResults(t, func(b []byte) error { writes = append(writes, string(b)); return nil }, func(yield func(tasks.InputResult, error) bool) {
			for i := range n {
				x := tasks.InputResult{Value: fmt.Append(nil, i)}
				if i == failing {
					x = tasks.InputResult{Error: &tasks.TaskError{Kind: "call"}}
				}
				yield(x, nil)
			}
		})
		lines := strings.Split(strings.Join(writes, ""), "\n")
		if err != nil || len(lines) != n+2 || !strings.HasPrefix(lines[failing], "farm: ") || lines[n] != fmt.Sprint(n-1) {
			t.Errorf("%d lines, %v", len(lines), err)
		}
		if len(writes) > n/100 || slices.ContainsFunc(writes, func(w string) bool { return !strings.HasSuffix(w, "\n") }) {
			t.Errorf("%d writes, or a divided line", len(writes))
		}
	})
}

// A result appears without a further one, and a failed write is an error, also of the last result.
func TestResultsDoNotWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		written, full := make(chan string, 3), errors.New("full")
		err := writeResults(t, func(b []byte) error {
			written <- string(b)
			if string(b) == "3\n" {
				return full
			}
			return nil
		}, func(yield func(tasks.InputResult, error) bool) {
			for _, value := range []string{"1", "2"} {
				yield(tasks.InputResult{Value: json.RawMessage(value)}, nil)
				if got := <-written; got != value+"\n" {
					t.Errorf("%q for %s", got, value)
				}
			}
			yield(tasks.InputResult{Value: json.RawMessage("3")}, nil)
		})
		if !errors.Is(err, full) {
			t.Error(err)
		}
	})
}
