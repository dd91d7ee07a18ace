package replica

import (
	"context"
	"path"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"farm/api"
)

// Farms can reuse addresses: where a node of this cluster was, a node of another cluster may
// listen now. Clients and nodes that know their cluster therefore name it in each call, and
// nodes refuse calls for other clusters. Otherwise a worker could run tasks of another farm,
// and a client could change namespaces of another farm.

// checkCluster returns an error if a call is for another cluster than this node's.
func (n *replica) checkCluster(ctx context.Context) error {
	md, _ := metadata.FromIncomingContext(ctx)
	mine := n.cluster()
	for _, c := range md.Get(api.ClusterKey) {
		if mine == "" && carriesWork(ctx) { // a stream would still be open when the node has joined another cluster
			return status.Error(codes.Unavailable, "this node does not know its cluster yet")
		}
		if mine != "" && c != mine {
			return status.Errorf(codes.FailedPrecondition, "this node belongs to cluster %s, but the call is for cluster %s", mine, c)
		}
	}
	return nil
}

// carriesWork reports whether a call is for the service of clients or of workers.
func carriesWork(ctx context.Context) bool {
	method, _ := grpc.Method(ctx)
	service := path.Base(path.Dir(method))
	return service == api.Farm_ServiceDesc.ServiceName || service == api.Workers_ServiceDesc.ServiceName
}

// nameCluster returns connection options that add the cluster's ID to each call, as soon as the
// ID is known. They omit it in requests to join. These contain the ID as a field, and their
// replies explain a refusal.
func nameCluster(cluster func() string) []grpc.DialOption {
	name := func(ctx context.Context, method string) context.Context {
		if c := cluster(); c != "" && method != api.Peers_Join_FullMethodName {
			return metadata.AppendToOutgoingContext(ctx, api.ClusterKey, c)
		}
		return ctx
	}
	return []grpc.DialOption{
		grpc.WithChainUnaryInterceptor(func(ctx context.Context, method string, q, r any, cc *grpc.ClientConn, call grpc.UnaryInvoker, o ...grpc.CallOption) error {
			return call(name(ctx, method), method, q, r, cc, o...)
		}),
		grpc.WithChainStreamInterceptor(func(ctx context.Context, d *grpc.StreamDesc, cc *grpc.ClientConn, method string, open grpc.Streamer, o ...grpc.CallOption) (grpc.ClientStream, error) {
			return open(name(ctx, method), d, cc, method, o...)
		}),
	}
}
