package world

import (
	"math/rand/v2"
	"time"
)

// held is a queue whose messages expire into another queue, while restores hold it and let it go again. The dead letters wait
// during a hold, and must all arrive after it, whichever node leads the queue by then.
func held(t *traffic) {
	onward(t)
	hold := object{"vhost": "/", "queue": t.name, "restore": t.name}
	go func() {
		for {
			time.Sleep(rand.N(3 * time.Second))
			if !t.w.ending {
				t.w.anyNode().order("POST", "restore/begin", object{"holds": []object{hold}, "keep_links": true})
			}
			time.Sleep(rand.N(3 * time.Second))
			t.w.anyNode().order("POST", "restore/end", object{"restore": t.name, "keep_links": true})
		}
	}()
}
