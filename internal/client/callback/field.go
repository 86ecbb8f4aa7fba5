package callback

// QueueField gives an exported type a [Queue] that other packages of this module can wait for. The type embeds it under
// an unexported alias, so that it adds nothing to the public API.
type QueueField struct {
	queue Queue
}

type queueOwner interface{ ownQueue() *Queue }

func (f *QueueField) ownQueue() *Queue { return &f.queue }

// QueueOf returns the queue of a [QueueField], or of a type that embeds one.
func QueueOf(owner queueOwner) *Queue { return owner.ownQueue() }
