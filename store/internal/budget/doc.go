// Package budget decides how many connections a store may use at once, and which call gets the next one.
//
// Every process shares the server's connection limit with the application. An ordinary pool opens a connection for each
// call that finds none idle. When the server stalls for two seconds, a few dozen quiet processes would then take all
// connections, and lock the application out. So each call asks a [Budget] before it asks its pool, whether the store or the
// application owns that pool.
//
// The budget starts at one connection, and grows in two situations:
//
//   - The process is busy: the server keeps responding, and many requests have to wait for each other.
//   - The running calls are overdue. Their connections may be dead, so one more call, the probe, tries another
//     connection. If the probe hangs too, the server is slow, and further connections would not help. The price is
//     that acquisitions behind two dead connections in a row wait until one of those fails.
//
// Held locks come first. Renewals are served before releases, and releases before other calls. When all connections hang,
// renewals may exceed the budget, and so may one release and one read. If only reads hang, so may one acquisition.
//
// Every few seconds the budget shrinks to the connections that were really needed, and the pool closes the others.
//
// The decisions are in usage.go. The waiting and the timers are in budget.go.
package budget
