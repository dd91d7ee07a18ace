package access

import (
	"context"
	"fmt"

	"github.com/urfave/cli/v2"

	"farm/cmd/farm/internal/cli/cmdline"
	"farm/cmd/farm/internal/cli/connect"
	"farm/internal/base/disk/datafolder"
	"farm/internal/base/net/hosts"
	"farm/internal/credential"
	"farm/localfarm"
	"farm/tasks"
)

func (a *actions) tokenAuthorityCommand() *cli.Command {
	return &cli.Command{
		Name: "authority", Usage: "print the certificate of the authority that your token trusts", UsageText: "farm token authority [--addr ADDRESSES]",
		Description: "Prometheus and curl need this PEM file to verify the HTTP port of a node. It is not secret, and stays valid after \"farm rotate\".",
		Flags:       []cli.Flag{cmdline.AddrFlag()},
		Action: a.farm.Action(0, 0, func(ctx context.Context, _ *connect.Connection, c *cli.Context, _ []string) error {
			return a.runTokenAuthority(ctx, credential.OrLogin(c.String("addr")))
		}),
	}
}

// runTokenAuthority prints the certificate from the first node that sends it. It asks the nodes of
// addr, or those of the running local farm if addr is empty.
func (a *actions) runTokenAuthority(ctx context.Context, addr string) (err error) {
	var addrs []string
	if addr == "" {
		dir, _ := datafolder.FindLocal()
		local, err := localfarm.Attach(ctx, dir)
		if err != nil {
			return err
		}
		defer local.Release()
		addrs = local.Addrs
	} else if addrs, err = connect.SplitAddrs(addr); err != nil {
		return err
	}
	token, err := credential.Find(addrs)
	if err != nil {
		return err
	}
	if token == nil {
		return fmt.Errorf(`%w: you use this farm without a token, so there is no authority to trust: see "farm secure" and "farm login"`, tasks.ErrConflict)
	}
	for _, node := range addrs {
		limited, cancel := hosts.WithTimeout(ctx, connect.DialTimeout)
		var certificate []byte
		certificate, err = token.FetchAuthority(limited, node)
		cancel()
		if err == nil {
			_, err = a.io.Out.Write(certificate)
			return err
		}
	}
	return fmt.Errorf("%w: %w", tasks.ErrUnavailable, err)
}
