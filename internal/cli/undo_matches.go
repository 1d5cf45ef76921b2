package cli

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"

	"amqpd/internal/api"
	"amqpd/internal/api/nodeclient"
	"amqpd/internal/plumbing/terminal"
)

// This file has what amqpd undo does with filters: it replays the matches of one removal, or erases the matches from all bins.

// countMatches counts the matches of some conditions in each place. With --yes nobody reads the question, so nothing is counted.
func (u *undoer) countMatches(c *call, conditions url.Values) (places []api.Matches, isCounted bool, err error) {
	if u.yes && !u.dryRun {
		return nil, false, nil
	}
	query := maps.Clone(conditions)
	query.Set("count", "true")
	all, err := c.search(query, peekPage)
	if len(all.NotSearched) > 0 {
		c.say("Warning: %v.", notSearchedError(all.NotSearched))
	}
	return all.Places, true, err
}

func sumInBin(places []api.Matches) (sum int64) {
	for _, p := range places {
		if p.Place == api.InBin {
			sum += p.Messages
		}
	}
	return sum
}

// addMatches adds to the plan of an undo which of the removal's messages return.
func (u *undoer) addMatches(c *call, r *api.Removal, p *plan) error {
	acked, replays := r.Fates[api.Acked], slices.Contains(u.conditions["fate"], api.Acked)
	if acked > 0 && !replays {
		p.effects = append(p.effects, fmt.Sprintf("The undo leaves out the %s. To replay those, add --fate acked.", terminal.Counted(acked, "acknowledged message")))
	}
	if replays {
		p.losses = []string{"Consumers have already processed these messages, so a replay repeats their side effects, such as a payment or an email."}
	}
	if len(u.conditions) == 0 {
		return nil
	}
	conditions := maps.Clone(u.conditions)
	conditions.Set("removal", r.ID)
	if acked > 0 && len(conditions["fate"]) == 0 {
		conditions["fate"] = slices.DeleteFunc(append(slices.Collect(maps.Keys(r.Fates)), "dropped"), func(fate string) bool { return fate == api.Acked })
	}
	counting := *c
	if r.Vhost != "" {
		counting.vhost = r.Vhost
	}
	places, isCounted, err := u.countMatches(&counting, conditions)
	if isCounted {
		p.effects = append(p.effects, fmt.Sprintf("The filters match %s. Only those return.", terminal.Counted(sumInBin(places), "message")))
		p.preview = object{"removal": r, "matches": sumInBin(places)}
	}
	return err
}

// eraseMatches is amqpd undo --forget with filters.
func (u *undoer) eraseMatches(c *call) error {
	places, isCounted, err := u.countMatches(c, u.conditions)
	if err != nil {
		return err
	}
	matches := "the messages that match"
	if isCounted {
		matches = terminal.Counted(sumInBin(places), "matching message")
	}
	isInBin := func(m api.Matches) bool { return m.Place == api.InBin }
	effects := describeMatches(slices.DeleteFunc(slices.Clone(places), func(m api.Matches) bool { return !isInBin(m) }))
	if staying := slices.DeleteFunc(slices.Clone(places), isInBin); len(staying) > 0 {
		effects = slices.Concat(effects, []string{"These matches are not in the bin, so they stay:"}, describeMatches(staying))
	}
	p := plan{
		question: "Erase the matches?", preview: object{"places": append([]api.Matches{}, places...)},
		effects: effects, losses: []string{"This erases " + matches + " from the bins of all nodes. Nobody can undo that."},
	}
	if proceed, err := c.confirmIn(c.vhost, u.consent, p); !proceed {
		return err
	}
	var result api.Erased
	err = c.do(http.MethodPost, path("bin", "forget", c.vhost), object{"filter": u.conditions}, &result)
	if refusal, is := errors.AsType[*nodeclient.Error](err); is && refusal.Status == http.StatusConflict {
		err = json.Unmarshal(refusal.Body, &result)
	}
	if err != nil {
		return err
	}
	if err := c.report(result, "Erased %s from the bins.", terminal.Counted(result.Erased, "message")); err != nil {
		return err
	}
	if len(result.Remaining) > 0 {
		c.say("These matches remain:")
		for _, line := range describeMatches(result.Remaining) {
			c.say("%s", line)
		}
		c.say("amqpd queue discard with the same filters moves those of a queue to the bin, so repeat this command afterwards. For a stream or a delayed exchange, see: amqpd help run/find")
	}
	if result.Limited {
		c.say("You are no administrator, so this has covered only the messages that you may read.")
	}
	if err := notSearchedError(result.NotSearched); err != nil {
		return err
	}
	if shortfall := result.Shortfall(); shortfall != "" {
		return errors.New(shortfall)
	}
	return nil
}

// describeMatches returns a line for each place.
func describeMatches(places []api.Matches) (lines []string) {
	for _, p := range places {
		where := map[string]string{
			api.InQueue: "in the queue %q", api.Delayed: "delayed in %q", api.InStream: "in the stream %q", api.InBin: "of %q in the bin, in the removal " + p.Removal,
		}[p.Place]
		lines = append(lines, fmt.Sprintf("  %s "+where, terminal.Counted(p.Messages, "message"), p.Queue))
	}
	return lines
}
