package security

import (
	"errors"
	"net/http"
	"net/netip"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"farm/internal/credential"
	"farm/replica/internal/gate"
	"farm/scheduler"
	"farm/scheduler/record"
)

// This file checks requests to the HTTP listener of a node, which serves web pages and metrics.

const needsTLS = "this farm is secured, and accepts tokens from other machines only with TLS: use https:// with the same port"

// isPrivate reports whether the network cannot have seen the content of a request.
func isPrivate(r *http.Request) bool {
	from, err := netip.ParseAddrPort(r.RemoteAddr)
	return r.TLS != nil || (err == nil && from.Addr().IsLoopback())
}

// CheckPages returns an error unless a request may reach the web pages. These receive tokens in
// forms and cookies, so a secured farm serves them only over TLS or the loopback interface.
func (g *Guard) CheckPages(r *http.Request) error {
	if !g.keys.Open() && !isPrivate(r) {
		return errors.New(needsTLS)
	}
	return nil
}

// CheckBearer returns an error unless the sender of a request may read the whole farm.
func (g *Guard) CheckBearer(r *http.Request) error {
	scheme, text, _ := strings.Cut(r.Header.Get("Authorization"), " ")
	_, err := g.identify(&gate.Peer{}) // a peer without a key
	acceptsAnonymous := err == nil
	switch {
	case g.keys.Open(), scheme == "" && acceptsAnonymous:
		return nil
	case !isPrivate(r):
		return status.Error(codes.PermissionDenied, needsTLS)
	case !strings.EqualFold(scheme, "Bearer"):
		return status.Error(codes.Unauthenticated, `this farm is secured: send a token from "farm token create" in the header "Authorization: Bearer TOKEN"`)
	}
	token, err := credential.Parse(text)
	if err != nil {
		return status.Error(codes.Unauthenticated, err.Error())
	}
	key := token.Secret.Fingerprint()
	caller, err := g.admit(r.Context(), func() (Caller, error) { return g.identifyKey(key) })
	if err != nil || caller.isNode {
		return err
	}
	err = errUndecided // stays if the node is stopping
	g.store.FSM.View(func(state *scheduler.State) {
		limited, result := rule{right: record.MayRead}.check(state, caller.By)
		err = DeniedError(result)
		if limited != nil {
			err = status.Error(codes.PermissionDenied, "metrics describe the whole farm, so they need a token without patterns")
		}
	})
	return err
}
