package tasks

import (
	"context"

	"farm/internal/api"
	"farm/internal/work/kinds"
)

// checkMessages returns the warnings about the messages of a program. If the program has replies or
// named timers, it also restricts the deployment to workers that support them.
func checkMessages(ctx context.Context, p *Program, deployed *api.Submit) (warnings []string, err error) {
	messages, err := p.payload().CheckMessages(ctx)
	if err != nil || !messages.HasBindings { // HasBindings: the program has replies or named timers
		return messages.Warnings, err
	}
	deployed.Needs = kinds.WithLevel(deployed.Needs, kinds.RepliesLevel)
	return messages.Warnings, nil
}
