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
// the user has made that ssh quiet, farm writes the ProxyCommand itself. If the user's own
// ProxyCommand starts ssh, farm always adds the log level to that command.
func audibleJump(ctx context.Context, settings map[string]string, jumpsLeft int) []string {
	if rest, ok := strings.CutPrefix(settings["proxycommand"], "ssh "); ok {
		return []string{"-o", "ProxyCommand=ssh -o " + usualLogLevel + " " + rest}
	}
	if settings["proxyjump"] == "" || jumpsLeft == 0 {
		return nil
	}
	jump := lastJump(settings["proxyjump"])
	jumpSettings := jump.readSettings(ctx)
	earlierOptions := audibleJump(ctx, jumpSettings, jumpsLeft-1)
	isQuiet := slices.Contains([]string{"SILENT", "QUIET", "FATAL", "ERROR"}, jumpSettings["loglevel"])
	if earlierOptions == nil && !isQuiet {
		return nil
	}
	escapeTokens := strings.NewReplacer("%", "%%").Replace // ssh expands tokens such as %h
	command := escapeTokens(argv.Quote(append([]string{"ssh", "-o", usualLogLevel}, earlierOptions...)))
	forwarding := argv.Quote(append(jump.options, "-W", "[%h]:%p", "--", jump.destination))
	options := []string{"-o", "ProxyCommand=" + command + " " + forwarding}
	// The path of the shared connection can depend on ProxyJump, so keep the path that it has now.
	if path := settings["controlpath"]; path != "" {
		options = append(options, "-o", `ControlPath="`+escapeTokens(path)+`"`)
	}
	return options
}

// lastJump returns the last host in a value of ProxyJump, such as "gate,me@[fd00::7]:2222". The
// earlier hosts become the jump hosts of the result.
func lastJump(hops string) *target {
	t := new(target)
	if i := strings.LastIndexByte(hops, ','); i >= 0 {
		t.options = []string{"-o", "ProxyJump=" + hops[:i]}
		hops = hops[i+1:]
	}
	machineStart := strings.LastIndexByte(hops, '@') + 1
	user, machine := hops[:machineStart], hops[machineStart:]
	if name, port, err := net.SplitHostPort(machine); err == nil {
		t.options = append(t.options, "-p", port)
		machine = name
	}
	t.destination = user + strings.Trim(machine, "[]")
	return t
}
