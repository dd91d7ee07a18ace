package conform

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"farm/tasks"
)

// latin1 is text that is not valid UTF-8.
const latin1 = "M\xfcller"

// testInvalidText submits tasks with invalid text in each option, from a client and from a handler.
// The farm refuses each one with an error that quotes the text, and everything else continues.
func testInvalidText(t *testing.T, s *suite) {
	input := json.RawMessage("1")
	invalidTasks := map[string]tasks.Task{
		"ID":        {ID: latin1},
		"Queue":     {Queue: latin1},
		"Key":       {Key: latin1},
		"Unique":    {Unique: tasks.Unique{Key: latin1}},
		"After":     {After: []string{latin1}},
		"AfterWhen": {After: []string{"a"}, AfterWhen: tasks.When(latin1)},
		"Job":       {Job: latin1},
		"Args":      {Args: map[string]string{"name": latin1}},
		"Arg names": {Args: map[string]string{latin1: "name"}},
		"Labels":    {Labels: map[string]string{"name": latin1}},
	}
	begun, release := make(chan struct{}), make(chan struct{})
	mux := tasks.NewMux()
	// The task "beside" runs during all refusals, and must keep its first attempt.
	handle(mux, "beside", func(ctx context.Context, _ int) (int, error) {
		close(begun)
		select {
		case <-release:
		case <-ctx.Done():
		}
		return 1, ctx.Err()
	})
	handle(mux, "submits", func(ctx context.Context, option string) (string, error) {
		task := invalidTasks[option]
		task.Handler, task.Input = "submits", input
		_, err := tasks.FromContext(ctx).Submit(task)
		return strings.ToValidUTF8(fmt.Sprint(err), "?"), nil // the error can contain the invalid ID unquoted
	})
	handle(mux, "returns", func(context.Context, int) (string, error) { return latin1, nil })
	s.serve(t, mux, tasks.WorkerOptions{Slots: 4})
	if got, err := call[string](t.Context(), s.Client, "returns", 1, tasks.Task{}); !strings.Contains(fmt.Sprint(err), `M\xfcller`) {
		t.Errorf("a result: %q, %v", got, err)
	}
	beside, err := submit(t.Context(), s.Client, "beside", 1, tasks.Task{Retries: 5})
	if err != nil {
		t.Fatal(err)
	}
	receive(t, "the task beside begins", begun)
	start := time.Now()
	for option, task := range invalidTasks {
		task.Handler, task.Input = "submits", input
		_, err := s.Submit(t.Context(), task)
		if !errors.Is(err, tasks.ErrInvalid) || !strings.Contains(err.Error(), `M\xfcller`) {
			t.Errorf("a client's %s: %v", option, err)
		}
		got, err := call[string](t.Context(), s.Client, "submits", option, tasks.Task{})
		if err != nil || !strings.Contains(got, tasks.ErrInvalid.Error()) || !strings.Contains(got, `M\xfcller`) {
			t.Errorf("a handler's %s: %s, %v", option, got, err)
		}
	}
	// The other calls of a client refuse invalid text too.
	for name, call := range map[string]func() error{
		"Get":    func() error { return errorOf(s.Get(t.Context(), latin1)) },
		"Wait":   func() error { return errorOf(s.Wait(t.Context(), latin1)) },
		"Cancel": func() error { return errorOf(s.Cancel(t.Context(), latin1)) },
		"List":   func() error { return errorOf(s.List(t.Context(), tasks.Filter{Key: latin1})) },
		"Queue":  func() error { return s.PauseQueue(t.Context(), latin1) },
		"Watch": func() (err error) {
			for _, err = range s.Watch(t.Context(), latin1) { // keeps the last error
			}
			return err
		},
	} {
		if err := call(); !errors.Is(err, tasks.ErrInvalid) {
			t.Errorf("%s: %v", name, err)
		}
	}
	if took := time.Since(start); took > 20*time.Second {
		t.Errorf("the refusals took %v", took)
	}
	close(release)
	if info, err := beside.Wait(t.Context()); err != nil || info.Attempt != 1 {
		t.Errorf("the task beside: attempt %d, %v", info.Attempt, err)
	}
}

// testAnyBytes checks that error texts and output arrive as the handler wrote them, and that farm
// cuts long texts between characters.
func testAnyBytes(t *testing.T, s *suite) {
	mux := tasks.NewMux()
	handle(mux, "fails", func(ctx context.Context, how string) (int, error) {
		a := tasks.FromContext(ctx)
		fmt.Fprint(a, latin1)
		a.Progress(1, 2, latin1+strings.Repeat("ü", 200))
		switch how {
		case "panic":
			panic(latin1)
		case "long":
			return 0, errors.New("x" + strings.Repeat("ü", 20_000))
		}
		return 0, errors.New(latin1)
	})
	s.serve(t, mux, tasks.WorkerOptions{})
	for _, how := range []string{"error", "panic", "long"} {
		submitted, err := submit(t.Context(), s.Client, "fails", how, tasks.Task{Retries: 1, Backoff: -1})
		if err != nil {
			t.Fatal(err)
		}
		info, err := submitted.Wait(t.Context())
		failure, ok := errors.AsType[*tasks.TaskError](err)
		switch {
		case !ok || info.Attempt != 2 || info.Stdout != latin1:
			t.Errorf("%s: attempt %d, output %q, %v", how, info.Attempt, info.Stdout, err)
		case how == "long" && (!strings.HasSuffix(failure.Message, "ü...") || strings.Contains(failure.Message, "\uFFFD")):
			t.Errorf("the long message ends with %q", failure.Message[len(failure.Message)-10:])
		case how != "long" && failure.Message != latin1:
			t.Errorf("%s: the message is %q", how, failure.Message)
		}
	}
}

// testRawResult checks that a handler of HandleRaw fails if its result is not valid JSON.
func testRawResult(t *testing.T, s *suite) {
	mux := tasks.NewMux()
	mux.HandleRaw("raw", func(_ context.Context, in json.RawMessage) (json.RawMessage, error) {
		var text string
		err := json.Unmarshal(in, &text)
		return json.RawMessage(text), err
	})
	s.serve(t, mux, tasks.WorkerOptions{})
	for text, valid := range map[string]bool{`{"a":1}`: true, "null": true, "": true, "{": false, "x": false} {
		info, err := s.Run(t.Context(), tasks.Task{Handler: "raw", Input: must(json.Marshal(text)), Retries: 3})
		if (err == nil) != valid || info.Attempt != 1 {
			t.Errorf("%q: attempt %d, %v", text, info.Attempt, err)
		}
	}
}

func errorOf[T any](_ T, err error) error { return err }

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}
