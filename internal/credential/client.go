package credential

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"

	"farm/internal/base/clock"
	"farm/internal/base/net/hosts"
)

// TLSConfig returns the settings that both sides of each connection use.
func TLSConfig() *tls.Config {
	return &tls.Config{
		MinVersion:                  tls.VersionTLS13,
		NextProtos:                  []string{"h2"},
		SessionTicketsDisabled:      true, // each connection proves its key again
		DynamicRecordSizingDisabled: true,
	}
}

// Connect carries out the client's side of a TLS handshake. It sends its own certificate only if
// verify accepts the certificates of the node.
func Connect(ctx context.Context, raw net.Conn, clientCert *tls.Certificate, verify func([]*x509.Certificate) error) (net.Conn, error) {
	config := TLSConfig()
	config.Certificates = []tls.Certificate{*clientCert}
	config.InsecureSkipVerify = true // verify replaces the check of host names, because nodes can move
	config.VerifyConnection = func(s tls.ConnectionState) error { return verify(s.PeerCertificates) }
	conn := tls.Client(raw, config)
	if err := conn.HandshakeContext(ctx); err != nil {
		raw.Close()
		if _, notTLS := errors.AsType[tls.RecordHeaderError](err); notTLS {
			return nil, ErrOpenFarm // a node of a version without TLS
		}
		return nil, err
	}
	return abruptConn{conn}, nil
}

// abruptConn closes without TLS's close_notify alert, whose write can wait for seconds if the other
// side hangs. gRPC and raft notice incomplete messages themselves.
type abruptConn struct{ *tls.Conn }

func (c abruptConn) Close() error { return c.NetConn().Close() }

// Handshake secures a new connection to a node. If t is nil, the connection stays plain.
func (t *Token) Handshake(ctx context.Context, raw net.Conn) (net.Conn, error) {
	if t == nil {
		return raw, nil
	}
	now := time.Unix(0, clock.Now())
	clientCert, err := t.certificate(now)
	if err != nil {
		return nil, err
	}
	return Connect(ctx, raw, clientCert, func(chain []*x509.Certificate) error {
		if err := VerifyFarm(chain, t.Authority); err != nil {
			return err
		}
		return verifyDates(chain[0], now)
	})
}

// clientCertificate is the certificate with which a client shows that it has a token.
type clientCertificate struct {
	*tls.Certificate
	secret Secret
	issued time.Time
}

// cachedCertificate lets connections share a certificate, which costs a fifth of a handshake.
var cachedCertificate atomic.Pointer[clientCertificate]

// certificate returns the self-signed certificate of the token's bearer. It reuses a certificate
// for a minute.
func (t *Token) certificate(now time.Time) (*tls.Certificate, error) {
	if cached := cachedCertificate.Load(); cached != nil && cached.secret == t.Secret && now.Sub(cached.issued).Abs() < time.Minute {
		return cached.Certificate, nil
	}
	// With a nil Authority, the certificate is self-signed.
	cert, err := (*Authority)(nil).Issue("farm client", t.Secret, now)
	if err == nil {
		cachedCertificate.Store(&clientCertificate{Certificate: cert, secret: t.Secret, issued: now})
	}
	return cert, err
}

// HandshakeFunc secures a new connection.
type HandshakeFunc func(ctx context.Context, raw net.Conn) (net.Conn, error)

// Channel is a gRPC connection to a node.
type Channel struct {
	*grpc.ClientConn

	// An atomic.Pointer would do, but Go compiles its methods again in each package that can reach
	// a Channel.
	mu           sync.Mutex
	handshakeErr error // result of the newest handshake
}

// Dial returns a channel that connects when it is first used. It ignores the proxy settings in the
// environment, which are meant for the internet.
func Dial(addr string, handshake HandshakeFunc, options ...grpc.DialOption) (*Channel, error) {
	c := &Channel{}
	recordingHandshake := func(ctx context.Context, raw net.Conn) (net.Conn, error) {
		conn, err := handshake(ctx, raw)
		c.mu.Lock()
		defer c.mu.Unlock()
		c.handshakeErr = err // for Explain
		return conn, err
	}
	creds := transportCredentials{TransportCredentials: insecure.NewCredentials(), handshake: recordingHandshake}
	options = append([]grpc.DialOption{grpc.WithContextDialer(hosts.Dial), grpc.WithTransportCredentials(creds)}, options...)
	var err error
	c.ClientConn, err = grpc.NewClient("passthrough:///"+addr, options...)
	return c, err
}

// Explain replaces the error of a call by the reason why the node is not trusted, if there is one.
// gRPC itself keeps only the text of that reason.
func (c *Channel) Explain(err error) error {
	if err == nil {
		return nil
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if Untrusted(c.handshakeErr) {
		return c.handshakeErr
	}
	return err
}

// transportCredentials lets gRPC call a HandshakeFunc. The embedded credentials are gRPC's insecure
// ones, which pass the secured connection through and supply the other methods.
type transportCredentials struct {
	credentials.TransportCredentials
	handshake HandshakeFunc
}

func (t transportCredentials) ClientHandshake(ctx context.Context, addr string, raw net.Conn) (net.Conn, credentials.AuthInfo, error) {
	conn, err := t.handshake(ctx, raw)
	if err != nil {
		return nil, nil, err
	}
	conn, info, err := t.TransportCredentials.ClientHandshake(ctx, addr, conn)
	return conn, connInfo{AuthInfo: info, conn: conn}, err
}

func (t transportCredentials) Clone() credentials.TransportCredentials { return t }

// connInfo is the description of a connection that gRPC passes to the credentials of its calls.
type connInfo struct {
	credentials.AuthInfo
	conn net.Conn
}

// ConnOf returns the result of the HandshakeFunc for the connection that a call is about to use.
// The context must be the one that credentials.PerRPCCredentials receive from a Channel.
func ConnOf(ctx context.Context) net.Conn {
	request, _ := credentials.RequestInfoFromContext(ctx)
	return request.AuthInfo.(connInfo).conn
}
