package compat

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"farm/internal/dev/released"
	"farm/tasks"
)

// A backlog fills the memory, and a jump of the calendar passes its start time and then its deadline. Old and new nodes treat
// that alike. Other work passes the backlog only after the last upgrade.
func TestBacklogAcrossAnUpgrade(t *testing.T) {
	t.Parallel()
	m := startMixed(t, released.Level7)
	small := filepath.Join(t.TempDir(), "farm")
	m.must(os.WriteFile(small, fmt.Appendf(nil, "#!/bin/sh\nFARM_NODE_OWN_MEMORY=512MiB exec %q \"$@\"\n", current), 0o700))
	m.change(newNode, small, currentBuild)
	m.lead(newNode)
	mail := tasks.Task{Handler: "mail", Queue: "mail"}
	for i := range 100 { // with so many dependencies, two thousand tasks fill the account
		mail.After = append(mail.After, fmt.Sprintf("%0120d", i))
		_, err := m.Run(m.ctx, tasks.Task{ID: mail.After[i], Source: "1"})
		m.must(err)
	}

	var ahead time.Duration
	jump := func(what string, done func(*tasks.Queue) bool) {
		ahead += time.Hour
		m.must(os.WriteFile(m.clock, []byte(ahead.String()), 0o600))
		m.until(what, func() bool {
			q, err := m.Queue(m.ctx, "mail")
			m.must(err)
			return done(q)
		})
	}
	play := func(wantOfOthers error) {
		mail.At = time.Now().Add(ahead + time.Hour)
		mail.Deadline = mail.At.Add(time.Hour)
		m.until("the farm takes any number of tasks", func() bool {
			_, err := m.SubmitMany(m.ctx, slices.Repeat([]tasks.Task{mail}, 200))
			return errors.Is(err, tasks.ErrNoRoom)
		})
		if _, err := m.Run(m.ctx, tasks.Task{Source: "1", Delay: time.Millisecond}); !errors.Is(err, wantOfOthers) {
			t.Errorf("other work gets the error %v, want %v", err, wantOfOthers)
		}
		jump("tasks wait beyond their start time", func(q *tasks.Queue) bool { return q.Delayed == 0 && q.Waiting > 0 })
		jump("tasks wait beyond their deadline", func(q *tasks.Queue) bool { return q.Waiting == 0 })
		m.compare()
	}
	play(tasks.ErrNoRoom)
	m.upgradeAll()
	play(nil)
	m.replay()
}
