package main

import (
	"context"
	"time"

	"farm/tasks"
)

// deployDuringPause deploys with the token that the guide recommends. The pause still holds the
// calls.
func (s tillShop) deployDuringPause(program *tasks.Program) {
	ctx, cancel := context.WithTimeout(s.Context(), 2*time.Minute)
	defer cancel()
	token, _, err := s.client.CreateToken(ctx, tasks.TokenOptions{Role: tasks.RoleRun, Namespaces: []string{"fix-*"}, Allow: []string{"program"}})
	s.must(err)
	deployer, err := tasks.Options{Token: token}.Dial(ctx, s.nodes.Addrs()...)
	s.must(err)
	defer deployer.Close()
	s.must(s.client.PauseQueue(ctx, tasks.DefaultQueue))
	defer s.client.ResumeQueue(s.Context(), tasks.DefaultQueue)
	_, err = deployer.Deploy(ctx, tasks.Deployment{Pattern: "fix-*", Program: program})
	s.must(err)
	call := tasks.Method("Till.Add", 1)
	call.Namespace = "fix-1"
	h, err := deployer.Submit(ctx, call)
	s.must(err)
	info, err := h.Get(ctx)
	s.must(err)
	s.equal("the call waits for", info.Waiting, "queue default, it is paused")
}
