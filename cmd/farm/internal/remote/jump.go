package remote

import (
	"context"
	"net"
	"slices"
	"strings"

	"farm/internal/command/argv"
)

// maxJumps limits the jump hosts on the way to a host. The user's settings can form a circle.
const maxJumps = 8

// audibleJump returns the options of ssh that make a jump host's refusal appear on standard error,
// where loginFailure looks for it. It returns nil if no options are needed. settings belong to the
// host behind the jump host.
//
// ssh turns ProxyJump into a ProxyCommand that starts another ssh, but passes no option on. So if
// the user has made that ssh quiet, farm writes the ProxyCommand itself.
func audibleJump(ctx context.Context, settings map[string]string, jumpsLeft int) []string {
	if rest, ok := strings.CutPrefix(settings["proxycommand"], "ssh "); ok {
		return []string{"-o", "ProxyCommand=ssh -o " + usualLogLevel + " " + rest}
	}
	if settings["proxyjump"] == "" || jumpsLeft == 0 {
		return nil
	}
	jump := lastJump(settings["proxyjump"])
	own := jump.readSettings(ctx)
	earlier := audibleJump(ctx, own, jumpsLeft-1)
	if earlier == nil && !slices.Contains([]string{"SILENT", "QUIET", "FATAL", "ERROR"}, own["loglevel"]) {
		return nil
	}
	literal := strings.NewReplacer("%", "%%").Replace // ssh expands tokens such as %h
	command := literal(argv.Quote(append([]string{"ssh", "-o", usualLogLevel}, earlier...)))
	options := []string{"-o", "ProxyCommand=" + command + " " + argv.Quote(append(jump.options, "-W", "[%h]:%p", "--", jump.destination))}
	if path := settings["controlpath"]; path != "" { // its name can depend on ProxyJump
		options = append(options, "-o", `ControlPath="`+literal(path)+`"`)
	}
	return options
}

// lastJump returns the last host in a value of ProxyJump, such as "gate,me@[fd00::7]:2222".
func lastJump(hops string) *target {
	t := new(target)
	if i := strings.LastIndexByte(hops, ','); i >= 0 {
		t.options, hops = []string{"-o", "ProxyJump=" + hops[:i]}, hops[i+1:]
	}
	at := strings.LastIndexByte(hops, '@') + 1
	user, machine := hops[:at], hops[at:]
	if name, port, err := net.SplitHostPort(machine); err == nil {
		t.options, machine = append(t.options, "-p", port), name
	}
	t.destination = user + strings.Trim(machine, "[]")
	return t
}
