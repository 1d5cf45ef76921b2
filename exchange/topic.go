package exchange

import "bytes"

// topic routes by patterns of words (amqp-behaviour §3.5).
type topic struct{ patterns *trie }

func newTopic(Exchange, env) matcher { return &topic{patterns: newTrie()} }

func (t *topic) add(b *bound)    { t.patterns.add(b.key, b.dest) }
func (t *topic) remove(b *bound) { t.patterns.remove(b.key, b.dest) }

func (t *topic) match(_ *Message, keys [][]byte, res *Result) {
	if res.topic == nil {
		res.topic = &topicWalk{}
	}
	for _, key := range keys {
		t.patterns.match(key, res.topic, res)
	}
}

// topicWalk is scratch space for one match.
type topicWalk struct {
	current, next []uint32 // nodes reached by a literal word or `*` after exactly the words so far
	hashNodes     idset    // `#` nodes reached so far, which stay active for all later words
}

// match adds the destinations of all patterns that match key to res.
func (t *trie) match(key []byte, walk *topicWalk, res *Result) {
	t.follow(key, walk)
	t.collect(walk.current, res)
	t.collect(walk.hashNodes.list, res)
}

// follow leaves in walk the nodes that key leads to. The key is split at dots. Empty words count, but the
// empty key has no words.
func (t *trie) follow(key []byte, walk *topicWalk) {
	walk.current = append(walk.current[:0], 0)
	walk.hashNodes.reset()
	t.open(walk)
	for more := len(key) > 0; more; {
		if len(walk.current) == 0 && len(walk.hashNodes.list) == 0 {
			return
		}
		word := key
		if dot := bytes.IndexByte(key, '.'); dot >= 0 {
			word, key = key[:dot], key[dot+1:]
		} else {
			more = false
		}
		t.step(t.words[string(word)], walk)
	}
}

// step advances the walk by one word of the key. id is 0 if the word is in no pattern.
func (t *trie) step(id uint32, walk *topicWalk) {
	next := walk.next[:0]
	for _, at := range walk.current {
		n := &t.nodes[at]
		if n.words > 0 && id != 0 {
			if child := t.edges[edgeOf(at, id)]; child != 0 {
				next = append(next, child)
			}
		}
		if n.star != 0 {
			next = append(next, n.star)
		}
	}
	if id != 0 {
		for _, at := range walk.hashNodes.list {
			if t.nodes[at].words == 0 {
				continue
			}
			if child := t.edges[edgeOf(at, id)]; child != 0 {
				next = append(next, child)
			}
		}
	}
	walk.current, walk.next = next, walk.current
	t.open(walk)
}

// open activates the `#` children of the nodes just reached, since `#` can match zero words.
func (t *trie) open(walk *topicWalk) {
	for _, at := range walk.current {
		if hash := t.nodes[at].hash; hash != 0 {
			walk.hashNodes.add(hash)
		}
	}
}

// collect adds to res the destinations of the patterns that end at nodes.
func (t *trie) collect(nodes []uint32, res *Result) {
	for _, at := range nodes {
		if leaf := t.nodes[at].leaf; leaf != nil {
			res.addAll(leaf)
		}
	}
}

// TopicPattern matches routing keys against a single topic binding key. It is not safe for concurrent
// use.
type TopicPattern struct {
	patterns *trie
	walk     topicWalk
	found    Result
}

// NewTopicPattern compiles a pattern. Every string is a valid pattern.
func NewTopicPattern(pattern string) *TopicPattern {
	p := &TopicPattern{patterns: newTrie()}
	p.patterns.add(pattern, &destination{})
	return p
}

// Matches reports whether key matches the pattern.
func (p *TopicPattern) Matches(key []byte) bool {
	p.found.reset()
	p.patterns.match(key, &p.walk, &p.found)
	return p.found.hits > 0
}
