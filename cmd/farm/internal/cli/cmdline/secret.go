package cmdline

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strings"

	"github.com/urfave/cli/v2"

	"farm/cmd/farm/internal/view/console"
	"farm/cmd/farm/internal/view/usage"
	"farm/internal/credential"
	"farm/tasks"
)

// WriteSecret returns an action that writes a token to a new file that only this user can read.
// The only argument of the command names the file, or is "-" for standard output.
func WriteSecret(streams *console.Streams, token func(*cli.Context) (string, error)) cli.ActionFunc {
	return Action(1, 1, func(c *cli.Context, args []string) error {
		text, err := token(c)
		if err != nil {
			return err
		}
		if args[0] == "-" {
			if err := streams.MakeOutPrivate(); err != nil {
				return err
			}
			fmt.Fprintln(streams.Out, text)
			return nil
		}
		f, err := os.OpenFile(args[0], os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
		if errors.Is(err, fs.ErrExist) {
			return fmt.Errorf("%w: %s exists, and may be the secret of a farm: choose another name", tasks.ErrConflict, args[0])
		}
		if err != nil {
			return err
		}
		_, err = fmt.Fprintln(f, text)
		return errors.Join(err, f.Sync(), f.Close())
	})
}

// TokenFromFlags returns the token of --token or in the file of another flag, or nil if neither is
// set.
func TokenFromFlags(c *cli.Context, fileFlag string) (*credential.Token, error) {
	hasToken, hasFile, file := c.IsSet("token"), c.IsSet(fileFlag), c.String(fileFlag)
	// A token has the form farm1-ROLE-AUTHORITY-SECRET.
	fileLooksLikeToken := strings.HasPrefix(file, "farm1-") && strings.Count(file, "-") == 3
	switch {
	case hasToken && hasFile:
		return nil, usage.Errorf("use either --token or --%s", fileFlag)
	case fileLooksLikeToken:
		return nil, usage.Errorf("--%s needs the name of a file: use --token for the token itself", fileFlag)
	case hasFile && file == "":
		return nil, usage.Errorf("--%s is empty, but needs the name of a file; an empty variable or setting counts as this flag", fileFlag)
	case !hasToken && !hasFile:
		// Only a missing flag means no token. An empty value is an error, so that a mistake in a
		// script cannot start an open farm.
		return nil, nil
	}
	flag, read := "token", credential.Parse
	if hasFile {
		flag, read = fileFlag, credential.ReadFile
	}
	token, err := read(c.String(flag))
	if err != nil {
		return nil, usage.Errorf("--%s: %v", flag, err)
	}
	return &token, nil
}
