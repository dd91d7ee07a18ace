package cmdline

import (
	"fmt"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"farm/cmd/farm/internal/view/usage"
)

// SimilarFlag returns the name of the flag that the user has probably mistyped or shortened, or "".
// A wrong guess is worse than none, so the names must be very close.
func SimilarFlag(flags []cli.Flag, name string) (best string) {
	name = strings.ReplaceAll(strings.ToLower(name), "_", "-")
	bestDistance := 0
	for _, f := range visibleNames(flags) {
		distance := usage.EditDistance(name, f)
		isClose := isTypo(name, f, distance) || isBeginning(name, f)
		if isClose && (best == "" || distance < bestDistance) {
			best, bestDistance = f, distance
		}
	}
	return best
}

// visibleNames returns the names of the flags that the help shows.
func visibleNames(flags []cli.Flag) (names []string) {
	for _, f := range flags {
		if v, ok := f.(cli.VisibleFlag); !ok || v.IsVisible() {
			names = append(names, f.Names()...)
		}
	}
	return names
}

// isTypo reports whether two names with an edit distance differ by a slip of the finger.
func isTypo(typed, flag string, distance int) bool {
	// Numbers of letters. In a name below shortest, one wrong letter gives another name.
	const shortest, long = 3, 8
	letters := func(s string) string { return string(slices.Sorted(slices.Values([]rune(s)))) }
	switch {
	case len(typed) < shortest:
		return distance == 0
	case len(typed) >= long, letters(typed) == letters(flag): // two swapped letters have the distance 2
		return distance <= 2
	}
	return distance <= 1
}

// isBeginning reports whether a name is the beginning of a flag. A final y does not count, so retry
// begins retries.
func isBeginning(typed, flag string) bool {
	const shortest = 3
	stem := strings.TrimSuffix(typed, "y")
	return len(stem) >= shortest && strings.HasPrefix(flag, stem)
}

// maxOwners is the greatest number of verbs that a hint names.
const maxOwners = 5

// ownersHint names the verbs that have a flag, or returns "" if there are none or many.
func ownersHint(verbs []*cli.Command, name string) string {
	owners := ownersOf("farm", verbs, name)
	if len(owners) == 0 || len(owners) > maxOwners {
		return ""
	}
	return "; it is a flag of " + strings.Join(owners, ", ")
}

func ownersOf(parent string, verbs []*cli.Command, name string) (owners []string) {
	for _, verb := range verbs {
		path := parent + " " + verb.Name
		if verb.Hidden || verb.Name == "help" {
			continue
		}
		if slices.Contains(visibleNames(verb.Flags), name) {
			owners = append(owners, fmt.Sprintf("%q", path))
		}
		owners = append(owners, ownersOf(path, verb.Subcommands, name)...)
	}
	return owners
}
