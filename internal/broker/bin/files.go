package bin

// files is the content of a part that stays on the disk as it was, and leaves the bin only as a whole.
type files interface {
	// erase deletes the files. It may wait for the disk.
	erase()
}

// inFiles returns the usage of files, whose size on disk is known.
func (s Size) inFiles() usage {
	return usage{messages: s.Messages, inFiles: s.Messages, bodies: s.Bodies}
}

// attach gives files to a part without blocks. REQUIRES mu.
func (b *Bin) attach(p *part, content files, size Size) {
	p.files = content
	b.count(p, size.inFiles(), 1)
}

// eraseFiles erases a part's files, if it has any.
func (b *Bin) eraseFiles(p *part) {
	b.mu.Lock()
	content := p.files
	if content != nil {
		p.files = nil
		b.count(p, Size{Messages: p.used.inFiles, Bodies: p.used.bodies}.inFiles(), -1)
	}
	b.mu.Unlock()
	if content != nil {
		content.erase()
	}
}

// directory implements files for the data that the node had before a reset.
type directory func()

func (d directory) erase() { d() }

// AddDirectory lists the data that the node had before a reset. The bin stores nothing about it, so each start adds it again.
func (b *Bin) AddDirectory(r Record, bytes int64, erase func()) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.attach(b.partFor(&r), directory(erase), Size{Bodies: bytes})
}
