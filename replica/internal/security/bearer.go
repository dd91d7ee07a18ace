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

const needsTLS = "this farm is secured, and accepts tokens from other machines only with TLS: use https:// with the same port"

// isPrivate reports whether the network cannot have seen the content of a request.
func isPrivate(r *http.Request) bool {
	from, err := netip.ParseAddrPort(r.RemoteAddr)
	return r.TLS != nil || err == nil && from.Addr().IsLoopback()
}

// CheckPages returns an error unless a request may reach pages, which get tokens in forms and
// cookies.
func (n *Guard) CheckPages(r *http.Request) error {
	if !n.keys.Open() && !isPrivate(r) {
		return errors.New(needsTLS)
	}
	return nil
}

// CheckBearer returns an error unless the sender of a request may read the whole farm.
func (n *Guard) CheckBearer(r *http.Request) error {
	scheme, text, _ := strings.Cut(r.Header.Get("Authorization"), " ")
	_, anonymous := n.identify(&gate.Peer{}) // nil if the farm accepts a caller without a token
	switch {
	case n.keys.Open(), scheme == "" && anonymous == nil:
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
	who, err := n.admit(r.Context(), func() (Caller, error) { return n.identifyKey(key) })
	if err != nil || who.node {
		return err
	}
	err = errUndecided // stays if the node is stopping
	n.store.FSM.View(func(s *scheduler.State) {
		limited, result := rule{right: record.MayRead}.check(s, who.By)
		err = DeniedError(result)
		if limited != nil {
			err = status.Error(codes.PermissionDenied, "metrics describe the whole farm, so they need a token without patterns")
		}
	})
	return err
}
