package shell

import (
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
)

// Versions of farm write different command lines for one script and one input, but a repeated request must find its task.

// valueMark stands before and after a value in the result of plainScript. No argument can contain it.
const valueMark = "\x00"

var (
	// valuesStart matches the statements with which Bash.Args moves the values into variables.
	valuesStart = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`^((export )?farm_\d+=\$\{\d+\}; )+set --; `) })
	// exportsFunctions matches the statements whose only purpose is to give functions to another shell.
	exportsFunctions = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(exportOfFunctions) })
)

// SameCommand reports whether two command lines are equal, or come from the same script for bash with the same values. stored can
// have references to variables where asked has quoted values. That is a difference only if the script exports functions, because
// these variables were empty in the other shell.
func SameCommand(stored, asked []string) bool {
	if slices.Equal(stored, asked) {
		return true
	}
	old, isOldScript := plainScript(stored)
	now, isNewScript := plainScript(asked)
	if !isOldScript || !isNewScript {
		return false
	}
	return old == now || (!exportsFunctions().MatchString(now) && quotesValues(old, now))
}

// plainScript returns the script of a result of Bash.Args without the subshells around its stages. It has each value between
// marks instead of the reference to its variable.
func plainScript(line []string) (script string, ok bool) {
	n := len(BashLine(""))
	if len(line) < n || !slices.Equal(line[:n], BashLine(line[n-1])) {
		return "", false
	}
	script = line[n-1]
	pairs := []string{stageFunction, "", stageStart, "", portableStart, "", relayStart, "", stageEnd, "|", relayEnd, "|"}
	if len(line) > n {
		start := valuesStart().FindString(script)
		values := line[n+1:]
		if start == "" || line[n] != "bash" || strings.Count(start, "=") != len(values) {
			return "", false
		}
		script = script[len(start):]
		for i, value := range values {
			pairs = append(pairs, "${farm_"+strconv.Itoa(i+1)+"}", valueMark+value+valueMark)
		}
	}
	return strings.NewReplacer(pairs...).Replace(script), true
}

// quotesValues reports whether two results of plainScript differ only in values that the second one has as constants.
func quotesValues(old, now string) bool {
	pieces := strings.Split(old, valueMark) // texts and values in turn
	for i := 1; i+1 < len(pieces); i += 2 {
		text, value := pieces[i-1], pieces[i]
		forms := []string{text + valueMark + value + valueMark}
		for _, q := range []quoting{inDouble, inDocument, inArithmetic} {
			forms = append(forms, text+q.constant(value))
		}
		if k := slices.IndexFunc(forms, func(form string) bool { return strings.HasPrefix(now, form) }); k >= 0 {
			now = now[len(forms[k]):]
			continue
		}
		// In all other places, the constant also replaces the double quotes around the reference.
		before, opens := strings.CutSuffix(text, `"`)
		after, closes := strings.CutPrefix(pieces[i+1], `"`)
		rest, found := strings.CutPrefix(now, before+unquoted.constant(value))
		if !opens || !closes || !found {
			return false
		}
		now, pieces[i+1] = rest, after
	}
	return now == pieces[len(pieces)-1]
}
