package farm

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"farm/internal/testutil/tier"
)

// service is the module of a user, by the paths of its files. @ stands for the path of this module.
var service = map[string]string{
	"go.mod": "module shop\n\ngo 1.26.0\n",
	"bank/bank.go": `package bank

import "@"

type Account struct{ Money int }

func (a *Account) Pay(to string, n int) int {
	farm.Send(to, "Account.Pay", "nobody", n)
	return a.Money
}

type Other struct{}

func (*Other) Pay(string, int) int { return 0 }
`,
	"bank/bank_test.go": `package bank

import (
	"testing"

	"@/farmtest"
)

func TestPay(t *testing.T) {
	var a Account
	a.Pay("b", 1)
	if sent := farmtest.Run("a", func() { a.Pay("b", 2) }).Messages; sent[0].Arguments[1] != 2 {
		t.Error(sent)
	}
}
`,
	"direct/main.go": "package main\n\nimport \"shop/bank\"\n\nfunc main() { new(bank.Account).Pay(\"b\", 1) }\n",
	"wrong/wrong.go": `package wrong

import (
	"@/tasks"
	"shop/bank"
)

var pay = tasks.Method2[bank.Account, string, int, int]((*bank.Account).Pay, tasks.Task{})
var _ = pay("a", "b", "line 9")
var _ = tasks.Method2[bank.Account, string, int, int]((*bank.Account).Pya, tasks.Task{})
var _ = tasks.Method2[bank.Account, string, int64, int]((*bank.Account).Pay, tasks.Task{})
var _ = tasks.Method2[bank.Account, string, int, string]((*bank.Account).Pay, tasks.Task{})
var _ = tasks.Method1[bank.Account, string, int]((*bank.Account).Pay, tasks.Task{})
var _ = tasks.Method2[bank.Account, string, int, int]((*bank.Other).Pay, tasks.Task{})
var _ = tasks.Method2[bank.Account, string, int, int](new(bank.Account).Pay, tasks.Task{})
`,
}

func TestServiceWithThePlainGoCommand(t *testing.T) {
	tier.Gate(t)
	const modulePath = "farm/"
	root, err := os.Getwd()
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	for name, text := range service {
		path := filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(strings.ReplaceAll(text, "@", strings.TrimSuffix(modulePath, "/"))), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	run := func(args ...string) (string, error) {
		cmd := exec.CommandContext(t.Context(), "go", args...)
		cmd.Dir = dir
		cmd.Env = append(cmd.Environ(), "GOWORK=")
		out, err := cmd.CombinedOutput()
		return string(out), err
	}
	for _, args := range [][]string{{"work", "init", ".", root}, {"test", "-count=1", "-vet=off", "./bank"}} {
		if out, err := run(args...); err != nil {
			t.Fatalf("go %q: %v\n%s", args, err, out)
		}
	}
	if out, _ := run("run", "./direct"); !strings.Contains(out, "panic: farm.Send: no worker has started this process") {
		t.Errorf("a direct call must not lose its message: %s", out)
	}
	out, _ := run("build", "./wrong")
	for line, isWrong := range map[string]bool{"8": false, "9": true, "10": true, "11": true, "12": true, "13": true, "14": true, "15": true} {
		if strings.Contains(out, "wrong.go:"+line+":") != isWrong {
			t.Errorf("line %s must have an error: %v\n%s", line, isWrong, out)
		}
	}
}
