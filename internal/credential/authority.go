package credential

import (
	"context"
	"crypto/x509"
	"slices"

	"farm/internal/base/net/hosts"
)

// FetchAuthority asks the node at addr for the certificate of the token's authority, and returns it
// as PEM. With it, standard clients trust the same nodes as the bearer of the token.
func (t *Token) FetchAuthority(ctx context.Context, addr string) ([]byte, error) {
	raw, err := hosts.Dial(ctx, addr)
	if err != nil {
		return nil, err
	}
	defer raw.Close()
	conn, err := t.Handshake(ctx, raw)
	if err != nil {
		return nil, err
	}
	chain := conn.(abruptConn).ConnectionState().PeerCertificates
	// The handshake has verified that the chain contains the authority.
	i := slices.IndexFunc(chain, func(c *x509.Certificate) bool { return KeyOf(c) == t.Authority })
	return trustAnchor(chain[i])
}
