package problem

import (
	"fmt"
	"slices"
	"strings"

	"farm/internal/api"
)

// A problem is one sentence and one command:
//
//	10 tasks have failed, 8 of them in job render. See: farm task list --state failed
//
// farm knows the facts of a failure, but not whether its work is wanted. So a command changes at
// most one thing that it names, and most commands only show the facts.

// MaxWords is the greatest number of words in a problem, without its command.
const MaxWords = 30

// remedy is a command, with a few words about its purpose.
type remedy struct{ lead, command string }

// see returns the remedy for a problem about which a person must decide.
func see(command string) remedy { return remedy{"See", command} }

// String returns the form of the remedy in a Problem.
func (r remedy) String() string { return r.lead + ": " + r.command }

// SplitRemedy returns the parts of Problem.Remedy. The command is empty if the remedy has none.
func SplitRemedy(remedy string) (lead, command string) {
	lead, args, found := strings.Cut(remedy, ": farm ")
	if !found {
		return remedy, ""
	}
	return lead, "farm " + args
}

// add adds a problem. Its subject must stay the same while the problem lasts.
func (f *finder) add(kind Kind, subject string, r remedy, format string, args ...any) *api.Problem {
	words := strings.Fields(fmt.Sprintf(format, args...))
	// Cut the message if it is too long, as when it quotes a long cause.
	if room := MaxWords - len(strings.Fields(r.lead)); len(words) > room {
		words = words[:room]
		words[room-1] += "…"
	}
	p := &api.Problem{Kind: string(kind), Subject: subject, Message: strings.Join(words, " "), Remedy: r.String()}
	f.problems = append(f.problems, p)
	return p
}

// withoutAdvice returns the facts in a refusal that a problem quotes. The advice of a refusal
// follows a semicolon, or is a clause with a command.
func withoutAdvice(refusal string) string {
	facts, _, _ := strings.Cut(refusal, "; ")
	clauses := strings.Split(facts, ": ")
	hasCommand := func(clause string) bool { return strings.Contains(clause, `"farm `) }
	if i := slices.IndexFunc(clauses, hasCommand); i > 0 {
		clauses = clauses[:i]
	}
	return strings.Join(clauses, ": ")
}
