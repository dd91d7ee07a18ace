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
	for _, candidate := range visibleNames(flags) {
		distance := usage.EditDistance(name, candidate)
		isClose := isTypo(name, candidate, distance) || isPrefix(name, candidate)
		if isClose && (best == "" || distance < bestDistance) {
			best, bestDistance = candidate, distance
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
	// In a short name, one wrong letter gives another name. A long name can have two mistakes.
	const minLength, longLength = 3, 8
	switch {
	case len(typed) < minLength:
		return distance == 0
	case len(typed) >= longLength, isAnagram(typed, flag): // two swapped letters have the distance 2
		return distance <= 2
	}
	return distance <= 1
}

// isAnagram reports whether two words have the same letters in any order.
func isAnagram(a, b string) bool {
	return slices.Equal(slices.Sorted(slices.Values([]rune(a))), slices.Sorted(slices.Values([]rune(b))))
}

// isPrefix reports whether a name is the beginning of a flag. A final y does not count, so "retry"
// begins "retries".
func isPrefix(typed, flag string) bool {
	const shortest = 3
	stem := strings.TrimSuffix(typed, "y")
	return len(stem) >= shortest && strings.HasPrefix(flag, stem)
}

// maxHintedVerbs is the greatest number of verbs that a hint names.
const maxHintedVerbs = 5

// verbsWithFlagHint names the verbs that have a flag, or returns "" if there are none or many.
func verbsWithFlagHint(verbs []*cli.Command, name string) string {
	owners := verbsWithFlag("farm", verbs, name)
	if len(owners) == 0 || len(owners) > maxHintedVerbs {
		return ""
	}
	return "; it is a flag of " + strings.Join(owners, ", ")
}

// verbsWithFlag returns the quoted paths of the verbs and their subcommands that have a flag.
func verbsWithFlag(parent string, verbs []*cli.Command, name string) (owners []string) {
	for _, verb := range verbs {
		path := parent + " " + verb.Name
		if verb.Hidden || verb.Name == "help" {
			continue
		}
		if slices.Contains(visibleNames(verb.Flags), name) {
			owners = append(owners, fmt.Sprintf("%q", path))
		}
		owners = append(owners, verbsWithFlag(path, verb.Subcommands, name)...)
	}
	return owners
}
