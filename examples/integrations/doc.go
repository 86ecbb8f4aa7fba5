// Package integrations shows how to use leasehold with routers, gRPC, schedulers and migration tools. Copy what you
// need.
//
// A scheduled job needs no adapter, because its task can call OncePerTick, as examples/schedulers.md
// shows. Prefer that to a scheduler's own interface for locks, which cannot tell a job that its lock is lost.
package integrations
