package compat

import (
	"errors"
	"strings"
	"testing"
	"time"

	"farm/internal/dev/released"
	"farm/tasks"
)

// The rules of level 3 for IDs, expired tokens, unique keys, schedules, backups and commands begin when all nodes know them.
func TestRightsAndIDsWaitForTheUpgrade(t *testing.T) {
	m := startMixed(t, released.Level2)
	m.lead(newNode)
	m.secure()
	text, token, err := m.CreateToken(m.ctx, tasks.TokenOptions{Role: tasks.RoleRun, Lifetime: 10 * time.Second})
	m.must(err)
	user, err := tasks.Options{Token: text}.Dial(m.ctx, m.nodes.Addrs()...)
	m.must(err)
	defer user.Close()
	for _, id := range []string{"before", "after"} {
		m.must(m.PauseQueue(m.ctx, id))
		_, err := user.Submit(m.ctx, tasks.Task{ID: id, Queue: id, At: token.Expires.Add(time.Second), Unique: tasks.Unique{Key: id, For: time.Hour},
			Source: `import "farm"; farm.Submit(farm.Task{Source: "1"})`})
		m.must(err)
	}
	s, err := user.Schedule(m.ctx, tasks.Schedule{Name: "nightly", Spec: "@yearly", Task: tasks.Task{Source: "1"}})
	m.must(err)
	if s.TokenExpires.Sub(token.Expires).Abs() > time.Second {
		t.Errorf("the schedule stops at %v, but its token expires at %v", s.TokenExpires, token.Expires)
	}
	try := func(id string) (expired, wide, child, handOver error) {
		m.must(m.ResumeQueue(m.ctx, id))
		_, expired = m.Wait(m.ctx, id)
		_, wide = m.Run(m.ctx, tasks.Task{ID: "order:17", Source: "1", Unique: tasks.Unique{Key: "order", For: time.Hour}})
		_, child = m.Run(m.ctx, tasks.Task{Source: `import "farm"; farm.Submit(farm.Task{ID: "a@b", Source: "1"})`})
		_, handOver = m.HandOverSchedule(m.ctx, "nightly", "admin")
		return expired, wide, child, handOver
	}

	expired, wide, child, handOver := try("before")
	if early := errors.Join(wide, child, handOver); !errors.Is(expired, tasks.ErrDenied) || early == nil || strings.Count(early.Error(), "feature level 3") != 3 {
		t.Errorf("before the upgrade: %v\n%v", expired, early)
	}
	if err := m.ConfirmBackup(m.ctx, time.Now()); !errors.Is(err, tasks.ErrInvalid) {
		t.Errorf("the date of a backup: %v", err)
	}
	m.checkNoCommands()
	m.lead(oldNode) // it puts these requests into the log
	m.checkNoCommands()
	earlier, _, err := m.CreateToken(m.ctx, tasks.TokenOptions{Role: tasks.RoleRun})
	m.must(err)
	if _, wide, child, handOver := try("before"); wide == nil || child == nil || handOver == nil {
		t.Errorf("with the old leader: %v, %v, %v", wide, child, handOver)
	}
	m.upgradeAll()
	m.must(errors.Join(try("after")))
	m.must(m.ConfirmBackup(m.ctx, time.Now()))
	m.checkCommands(earlier)
	m.compare()
	m.replay()
}
