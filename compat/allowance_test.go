package compat

import (
	"errors"
	"strings"

	"farm/tasks"
)

var commandWithFile = tasks.Task{Command: []string{"cat", "a.txt"}, Files: map[string][]byte{"a.txt": []byte("attached")}}

// startCommands tries each request that states the kind command or allows it.
func (m *mixed) startCommands() (token string, errs map[string]error) {
	errs = map[string]error{}
	task := commandWithFile
	_, errs["a schedule"] = m.Schedule(m.ctx, tasks.Schedule{Name: "command", Spec: "@yearly", Task: task})
	task.ID = "command"
	_, errs["a task"] = m.Submit(m.ctx, task)
	_, errs["a map"] = m.Map(tasks.Map{ID: "commands", Command: []string{"echo", "{}"}}, tasks.Values([]int{1})).Submit(m.ctx)
	token, _, errs["a token"] = m.CreateToken(m.ctx, tasks.TokenOptions{Role: tasks.RoleRun, Allow: []string{"command"}})
	return token, errs
}

// checkNoCommands checks that a secured farm with a node of a release refuses commands and allowances.
func (m *mixed) checkNoCommands() {
	m.t.Helper()
	_, errs := m.startCommands()
	for what, err := range errs {
		if err == nil || !strings.Contains(err.Error(), "feature level 3") {
			m.t.Fatalf("%s for commands: %v", what, err)
		}
	}
}

// checkCommands checks that an upgraded farm accepts commands, but not from a token that the release has
// known. No worker allows them, so they stay in the state with their files.
func (m *mixed) checkCommands(earlierToken string) {
	m.t.Helper()
	token, errs := m.startCommands()
	for _, err := range errs {
		m.must(err)
	}
	for text, want := range map[string]error{token: nil, earlierToken: tasks.ErrDenied} {
		c, err := tasks.Options{Token: text}.Dial(m.ctx, m.nodes.Addrs()...)
		m.must(err)
		_, err = c.Submit(m.ctx, commandWithFile)
		m.must(c.Close())
		if !errors.Is(err, want) {
			m.t.Errorf("a command of a token: %v, want %v", err, want)
		}
	}
}
