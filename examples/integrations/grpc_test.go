package integrations

import (
	"context"
	"log"
	"net"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	health "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/status"
	"google.golang.org/grpc/test/bufconn"

	"github.com/aaravsoft/leasehold/mutex"
	"github.com/aaravsoft/leasehold/mutex/mutextest"
)

// service borrows the messages of gRPC's health check. The request names the lock.
type service struct {
	health.UnimplementedHealthServer
	kit *mutextest.Kit
}

func (s service) Check(ctx context.Context, r *health.HealthCheckRequest) (*health.HealthCheckResponse, error) {
	if _, locked := mutex.FromContext(ctx, r.GetService()); !locked {
		return nil, status.Error(codes.FailedPrecondition, "no lock")
	}
	switch r.GetService() {
	case "lost":
		s.kit.Lose("lost")
	case "fails":
		return nil, status.Error(codes.NotFound, "no such account")
	}
	return &health.HealthCheckResponse{Status: health.HealthCheckResponse_SERVING}, nil
}

func TestUnaryLock(t *testing.T) {
	kit, listener := mutextest.New(t, mutex.Config{}), bufconn.Listen(1<<16)
	name := func(_ string, request any) string { return request.(*health.HealthCheckRequest).GetService() }
	server := grpc.NewServer(grpc.UnaryInterceptor(UnaryLock(kit.Client, name, mutex.WithWait(0))))
	health.RegisterHealthServer(server, service{kit: kit})
	go func() { _ = server.Serve(listener) }()
	defer server.GracefulStop()
	conn, err := grpc.NewClient("passthrough:///test", grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) { return listener.DialContext(ctx) }))
	require.NoError(t, err)
	defer conn.Close()
	call := func(name string) *status.Status {
		_, err := health.NewHealthClient(conn).Check(t.Context(), &health.HealthCheckRequest{Service: name})
		return status.Convert(err)
	}

	kit.Hold("held")
	for name, want := range map[string]codes.Code{
		"free": codes.OK, "fails": codes.NotFound, "": codes.FailedPrecondition, "held": codes.Aborted, "lost": codes.Aborted, "4\t2": codes.InvalidArgument,
	} {
		assert.Equal(t, want, call(name).Code(), name)
	}
	assert.NotContains(t, call("held").Message(), "another-process")
	kit.Hold("free") // it was released
	kit.Outage()
	assert.Equal(t, codes.Unavailable, call("down").Code())
}

func TestUnaryLockLogsALoss(t *testing.T) {
	var logged strings.Builder
	defer log.SetOutput(log.Writer())
	log.SetOutput(&logged)

	synctest.Test(t, func(t *testing.T) {
		kit := mutextest.New(t, mutex.Config{})
		intercept := UnaryLock(kit.Client, func(string, any) string { return "account/42" })

		_, err := intercept(t.Context(), nil, &grpc.UnaryServerInfo{}, func(ctx context.Context, _ any) (any, error) {
			kit.Outage()
			<-ctx.Done()
			return nil, status.Error(codes.Internal, "signal: killed")
		})

		assert.Equal(t, codes.Aborted, status.Code(err))
		assert.Regexp(t, `WARN .*account/42\S* lost: `, logged.String())
	})
}
