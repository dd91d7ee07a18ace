package gobuild

import (
	"context"
	"os/exec"
	"strings"
	"time"
)

// gitTimeout limits the search for a commit.
const gitTimeout = 10 * time.Second

// Commit returns the Git commit of the package, or "" if Git does not track it or does not answer.
// The suffix "-dirty" means that the repository has changed files or new Go files.
func (p *Package) Commit(ctx context.Context) string {
	ctx, cancel := context.WithTimeout(ctx, gitTimeout)
	defer cancel()
	failed := false
	git := func(args ...string) string {
		out, err := exec.CommandContext(ctx, "git", append([]string{"--no-optional-locks", "-C", p.dir}, args...)...).Output()
		failed = failed || err != nil
		return strings.TrimSpace(string(out))
	}
	if git("ls-files", "--", "*.go") == "" { // the repository around an untracked folder says nothing about it
		return ""
	}
	commit := git("rev-parse", "--verify", "HEAD")
	changed := git("status", "--porcelain", "--untracked-files=no")
	added := git("ls-files", "--others", "--exclude-standard", "--", ":/*.go")
	switch {
	case failed:
		return ""
	case changed != "" || added != "":
		return commit + "-dirty"
	}
	return commit
}
