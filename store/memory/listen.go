package memory

import "context"

// listener is a running Listen. The Store's mutex guards its fields.
type listener struct {
	names []string
	wake  chan struct{} // holds one element while there are names
}

func (l *listener) notify(name string) {
	l.names = append(l.names, name)
	select {
	case l.wake <- struct{}{}:
	default:
	}
}

// notify reports a released name to all listeners. The mutex must be held.
func (s *Store) notify(name string) {
	for l := range s.listeners {
		l.notify(name)
	}
}

// Listen implements [store.Notifier].
func (s *Store) Listen(ctx context.Context, freed func(name string)) error {
	l := &listener{wake: make(chan struct{}, 1)}
	l.notify("")

	s.mu.Lock()
	if s.listeners == nil {
		s.listeners = make(map[*listener]struct{})
	}
	s.listeners[l] = struct{}{}
	s.mu.Unlock()

	defer func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		delete(s.listeners, l)
	}()

	for {
		select {
		case <-ctx.Done():
			return nil
		case <-l.wake:
		}

		s.mu.Lock()
		names := l.names
		l.names = nil
		s.mu.Unlock()

		for _, name := range names {
			freed(name)
		}
	}
}
