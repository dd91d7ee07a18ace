package embedded_test

import (
	"strings"
	"testing"

	"farm/embedded"
	"farm/internal/credential"
	"farm/internal/sandbox"
	"farm/internal/testutil/tier"
	"farm/internal/worker"
	"farm/tasks"
)

func TestCommandsNeedAllowAndASecuredFarm(t *testing.T) {
	tier.Gate(t)
	if err := sandbox.CheckCommands(); err != nil {
		t.Skip(err)
	}
	allow, dir := worker.Allowance{Kinds: []string{"commands"}, WorkDir: t.TempDir()}, t.TempDir()
	if _, err := embedded.Open(t.Context(), t.TempDir(), embedded.Options{Open: true, Allow: allow}); err == nil || !strings.Contains(err.Error(), "an open farm") {
		t.Errorf("an open farm: %v", err)
	}
	c := open(t, dir, embedded.Options{Allow: allow}).Client()
	script := `cat "$1" || echo refused`
	i, err := c.Run(t.Context(), tasks.Task{Command: []string{"sh", "-c", script, "sh", credential.SecretPath(dir)}})
	if err != nil || string(i.Value) != `"refused\n"` {
		t.Errorf("%+v, %v", i, err)
	}
}
