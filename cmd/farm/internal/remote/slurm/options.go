// Package slurm gets allocations from Slurm, and decides how many a farm needs. It starts no
// worker, and never prints.
//
// One process of salloc holds each allocation, and srun runs commands in it. srun alone would also
// get an allocation, but would confine its command to a part of an exclusive machine.
package slurm

import (
	"errors"
	"fmt"
	"hash/crc32"
	"slices"
	"strconv"
	"strings"
	"unicode"
)

// Limits of --slurm and --allocations.
const (
	DefaultAllocations = 4
	MaxAllocations     = 256
	maxOptionBytes     = 8 << 10
)

// Options are the user's arguments for salloc.
type Options []string

// countBits is the bit size with which numbers of CPUs, GPUs and tasks are parsed, so that the
// product of two fits into 32 bits.
const countBits = 15

// oneMachine ends the errors about several nodes.
const oneMachine = "each allocation has one machine, and --allocations sets their number"

// refusedOptions lists the options that salloc accepts, but with which farm would lose track of an
// allocation.
var refusedOptions = []struct{ long, short, reason string }{
	{"--no-shell", "", "the allocation would outlive farm"},
	{"--quiet", "-Q", "farm reads the messages of Slurm"},
	{"--clusters", "-M", "start farm on a login machine of that cluster"},
	{"--cluster", "", "start farm on a login machine of that cluster"},
}

// ParseOptions splits and checks the value of --slurm. Its error continues the sentence
// "--slurm TEXT …".
func ParseOptions(text string) (Options, error) {
	if len(text) > maxOptionBytes {
		return nil, fmt.Errorf("is too long; the limit is %d bytes", maxOptionBytes)
	}
	options, err := split(text)
	if err != nil {
		return nil, err
	}
	// salloc would take any other word for its command, and ":" begins a second job.
	mayBeValue := false // the previous word is an option without "="
	for _, word := range options {
		isOption := strings.HasPrefix(word, "-")
		if word == "--" || word == ":" || (!isOption && !mayBeValue) {
			return nil, fmt.Errorf("is not valid: %.80q is not an option of salloc", word)
		}
		mayBeValue = isOption && !strings.Contains(word, "=")
	}
	for _, r := range refusedOptions {
		if _, ok := options.value(r.long, r.short); ok {
			return nil, fmt.Errorf("cannot have %s: %s", r.long, r.reason)
		}
	}
	if nodes, ok := options.value("--nodes", "-N"); ok && nodes != "1" && nodes != "1-1" {
		return nil, errors.New("asks for several nodes: " + oneMachine)
	}
	return options, nil
}

// split divides a text at the spaces outside of quotes. It expands nothing.
func split(text string) (words Options, err error) {
	var word []rune
	var quote rune // the open quote, or 0
	inWord := false
	for _, r := range text + " " { // the space ends the last word
		switch {
		case quote != 0 && r == quote:
			quote = 0
		case quote == 0 && (r == '"' || r == '\''):
			quote, inWord = r, true
		case quote != 0 || !unicode.IsSpace(r):
			word, inWord = append(word, r), true
		case inWord:
			words = append(words, string(word))
			word, inWord = nil, false
		}
	}
	if quote != 0 {
		return nil, fmt.Errorf("is not valid: the quote %c has no end", quote)
	}
	return words, nil
}

// value returns the last value of an option. The short name can be empty.
func (o Options) value(long, short string) (value string, ok bool) {
	next := "" // the word after the present one
	for _, word := range slices.Backward(o) {
		switch {
		case word == long, short != "" && word == short:
			return next, true
		case strings.HasPrefix(word, long+"="):
			return word[len(long)+1:], true
		case short != "" && strings.HasPrefix(word, short):
			return word[len(short):], true
		}
		next = word
	}
	return "", false
}

// without returns the options without the given long option and its value, which can follow an "="
// or be the next word.
func (o Options) without(long string) (rest Options) {
	for i, word := range o {
		isValue := i > 0 && o[i-1] == long
		if word != long && !isValue && !strings.HasPrefix(word, long+"=") {
			rest = append(rest, word)
		}
	}
	return rest
}

// Hash returns a short text that tells different options apart.
func (o Options) Hash() string {
	return fmt.Sprintf("%08x", crc32.ChecksumIEEE([]byte(strings.Join(o, "\x00"))))
}

// LeastCPUs returns a number of CPUs that each allocation has at least.
func (o Options) LeastCPUs() int {
	number := func(long, short string) int {
		text, _ := o.value(long, short)
		n, _ := strconv.ParseUint(text, 10, countBits) // salloc itself reports an invalid number
		return max(int(n), 1)
	}
	return number("--cpus-per-task", "-c") * number("--ntasks", "-n")
}

// CanExclude reports whether farm can keep allocations from a node. It cannot if the user names the
// nodes to use, or lists the excluded nodes in a file, whose path has a "/".
func (o Options) CanExclude() bool {
	excluded, _ := o.value("--exclude", "-x")
	return !o.hasAny("--nodelist", "-w") && !strings.Contains(excluded, "/")
}

// excluding returns options that also exclude some nodes, if that is possible.
func (o Options) excluding(nodes []string) Options {
	if len(nodes) == 0 || !o.CanExclude() {
		return o
	}
	excluded, ok := o.value("--exclude", "-x")
	if ok {
		nodes = append([]string{excluded}, nodes...)
	}
	return append(slices.Clone(o), "--exclude="+strings.Join(nodes, ","))
}
