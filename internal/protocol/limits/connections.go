package limits

// DefaultConns is the greatest default of a store's MaxConns.
const DefaultConns = 48
