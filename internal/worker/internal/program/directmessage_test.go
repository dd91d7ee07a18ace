package program_test

import (
	"encoding/json"
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"farm/internal/namespace"
	"farm/internal/testutil/tier"
	"farm/tasks"
)

// inboxes runs mail.Inbox as methods, or as a cell if it has an engine.
type inboxes struct {
	user
	engine string
}

func eachInbox(t *testing.T, test func(*testing.T, inboxes)) {
	t.Run("methods", func(t *testing.T) { test(t, inboxes{user: use(t, offices)}) })
	for _, engine := range namespace.Engines() {
		t.Run(engine, func(t *testing.T) { test(t, inboxes{use(t, offices), engine}) })
	}
}

// cell returns the source of mail.Inbox with functions and variables in place of methods and
// fields.
func (b inboxes) cell() string {
	source, err := os.ReadFile("testdata/mail/inbox.go")
	b.must(err)
	gone := regexp.MustCompile(`package mail|\((b )?\*Inbox\) |Inbox\.|\bb\.|(?s)case "file":.*?0o600\)\)`)
	return strings.Replace(gone.ReplaceAllString(string(source), ""), "type Inbox struct {\n\tLog string\n\tIDs map[string]bool\n}", "var Log string\nvar IDs map[string]bool", 1)
}

func (b inboxes) task(function string, args ...any) tasks.Task {
	if b.engine == "" {
		return b.program.Method("Inbox."+function, args...)
	}
	if len(args) == 0 {
		return tasks.Task{Source: function + "()"}
	}
	return tasks.Task{Source: fmt.Sprintf("%s(%q)", function, args[0])}
}

// loop runs four rounds, of which the third has direct messages. It returns the results of both
// members, and then the output.
func (b inboxes) loop(words string, storeEvery, timeout time.Duration) (results []string, err error) {
	b.Helper()
	name := "inbox" + tasks.NewID()
	group := b.View(name+"-1", name+"-2")
	if b.engine != "" {
		_, err := group.Run(b.Context(), tasks.Task{Source: b.cell(), Engine: b.engine})
		b.must(err)
	}
	round := b.task("Round", words)
	round.ID, round.Timeout = name, timeout
	if _, err := group.Step(b.Context(), round, tasks.StepOptions{Rounds: 4, StoreEvery: storeEvery}); err != nil {
		return nil, err
	}
	infos, err := group.Run(b.Context(), b.task("Result"))
	b.must(err)
	for _, info := range infos {
		var result string
		b.must(json.Unmarshal(info.Value, &result))
		results = append(results, result)
	}
	for text, err := range b.LoopOutput(b.Context(), name, tasks.LoopOutputOptions{}) {
		b.must(err)
		results = append(results, fmt.Sprintf("%.20q of %d bytes", text.Text, len(text.Text)))
	}
	return results, nil
}

func TestDirectMessagesEqualSingleMessages(t *testing.T) {
	tier.Nightly(t)
	const words = "a b change c change other:d e vote f file file g change h other:i other:j"
	eachInbox(t, func(t *testing.T, b inboxes) {
		want, err := b.loop(words, 0, 0)
		b.must(err)
		if !strings.HasPrefix(want[1], "a20000 0 b20000 0 change20000 2 c20000 2 change20000 6 d0 0 e20000 6 ") {
			t.Errorf("the arguments have changed: %s", want[1])
		}
		got, err := b.loop(words, time.Hour, 0)
		if fmt.Sprint(got) != fmt.Sprint(want) {
			t.Errorf("got %q, %v; want %q", got, err, want)
		}
	})
}

func TestEachDirectMessageHasItsOwnOutput(t *testing.T) {
	tier.Nightly(t)
	const words = "other:a other:print other:print other:flood other:print other:lines other:lines other:lines other:lines other:print"
	eachInbox(t, func(t *testing.T, b inboxes) {
		want, err := b.loop(words, 0, 0)
		b.must(err)
		got, err := b.loop(words, time.Hour, 0)
		if len(want) < 2+9 || fmt.Sprint(got) != fmt.Sprint(want) {
			t.Errorf("got %q, %v; want %q", got, err, want)
		}
	})
}

func TestEachDirectMessageHasItsOwnSubtasks(t *testing.T) {
	tier.Nightly(t)
	eachInbox(t, func(t *testing.T, b inboxes) {
		got, err := b.loop("other:many other:many other:many", time.Hour, 0)
		b.must(err)
		if strings.Count(got[0], ".") != 3300 || !strings.HasSuffix(got[1], " 3303") {
			t.Errorf("%d messages have arrived from %q", strings.Count(got[0], "."), got[1])
		}
	})
}

func TestFailureNamesItsDirectMessage(t *testing.T) {
	tier.Nightly(t)
	eachInbox(t, func(t *testing.T, b inboxes) {
		for word, want := range map[string]string{"panic": "on purpose", "exit": "exit"} {
			_, err := b.loop("a b other:"+word+" c", time.Hour, 0)
			if text := fmt.Sprint(err); !strings.Contains(text, "Other from ") || !strings.Contains(text, want) {
				t.Errorf("%s: %v", word, err)
			}
		}
	})
}

// On a slow machine, the timeout can end an earlier call. The test then tries a longer one.
func TestTimeoutNamesItsDirectMessage(t *testing.T) {
	tier.Nightly(t)
	eachInbox(t, func(t *testing.T, b inboxes) {
		var err error
		for timeout := 250 * time.Millisecond; timeout < 2*time.Minute; timeout *= 4 {
			_, err = b.loop("a b other:hang c", time.Hour, timeout)
			if text := fmt.Sprint(err); strings.Contains(text, "Other from ") && strings.Contains(text, timeout.String()) {
				return
			}
		}
		t.Error(err)
	})
}
