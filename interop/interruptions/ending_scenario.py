"""The course of a cell of endings.py."""
from endings import REOPENINGS, Ending
from ledger import listed
from programs import Program
from stage import Stage, StuckError

# On the slow line, the prefetch takes half a second.
BACKLOG, WINDOW, MESSAGE_BYTES = 30, 20, 25_000
LATER = 2  # messages that are sent once the source is open again


def play_ending(stage: Stage, cell: Ending) -> None:
    source = cell.pattern.name
    stage.settings |= {'fixed_id': 1, 'output': stage.server.create(False, stage.undo)}
    if cell.broker == 'broker-j' and source.endswith('durable'):
        stage.settings['sole'] = 1
    stage.relay.is_slow = cell.line == 'slow'
    taken = {'nothing': 0, 'prefetch': 1, 'message': 1}.get(cell.holding, 2)
    if not cell.keeps_backlog:
        stage.ledger.may_lose |= set(range(BACKLOG))
    elif cell.holding == 'reject-commit':
        stage.ledger.may_lose.add(0)
    if source == 'durable':
        stage.stop(stage.start(url=stage.settings['url']))
    if source in ('queue', 'durable'):
        send(stage, BACKLOG, stage.address)

    until = taken + 1 if cell.keeps_backlog else BACKLOG + LATER - 1
    subject = launch(stage, cell, until)
    if source not in ('queue', 'durable'):
        stage.require(lambda: subject.said('subscribed'), 'does not subscribe')
        send(stage, BACKLOG, subject.events['subscribed'] if source == 'dynamic' else stage.address)
        subject.tell('release return')
    if cell.next in REOPENINGS:
        stage.require(lambda: subject.said('reopened'), 'does not open the source again')
        send(stage, LATER, subject.events['reopened'] if source == 'dynamic' else stage.address)
    if not stage.wait(lambda: subject.said('ended')):
        is_starved = cell.next in REOPENINGS and until not in stage.ledger.seen['consumer']
        raise StuckError('does not get the messages of the reopened source' if is_starved else 'does not finish the next call')
    if subject.said('uncommitted'):
        stage.harms.append('does not commit')
    # The program still runs, so its exit cannot clean up for it.
    connections = int(subject.events['ended'])
    stage.expect_none(lambda: ['leaves a connection behind'] if stage.relay.open_connections > connections else [])
    stage.expect_no_leftovers(connected=connections > 0, unsubscribed=not cell.keeps_backlog and cell.next not in REOPENINGS)
    stage.running.remove(subject)
    stage.await_exit(subject)
    if source in ('queue', 'durable', 'unnamed-durable'):
        read_the_rest(stage, subject.events['link'] if source == 'unnamed-durable' else '')
    # A shared subscription lives on if the next receiver joins before the first has left.
    if not cell.keeps_backlog and source != 'shared':
        stage.harms += listed('keeps the backlog of an ended source:', set(stage.ledger.seen['consumer'])
                              & set(range(taken, BACKLOG)))
    stage.harms += listed('counts as failed', stage.ledger.counted_unseen)
    stage.expect_no_leftovers(unsubscribed=True)


def launch(stage: Stage, cell: Ending, until: int) -> Program:
    settings = {'url': stage.url(stage.relay.port), 'source': cell.pattern.name, 'holding': cell.holding,
                'end': cell.interruption, 'next': cell.next, 'window': WINDOW, 'until': until}
    if cell.needs_other_id:
        settings['other_id'] = f'{stage.settings["name"]}-other'
    subject = stage.programs.start('consumer', 'ending', stage.settings | settings)
    stage.running.append(subject)
    return subject


def send(stage: Stage, count: int, address: str) -> None:
    """The producer leaves at once, because its link could keep a dynamic queue alive."""
    settings = {key: stage.settings[key] for key in ('url', 'timeout')} | {'address': address, 'size': MESSAGE_BYTES}
    producer = stage.adopt(stage.programs.start('producer', 'pipeline', settings | ({'topic': 1} if stage.is_topic else {})))
    stage.feed(count)
    stage.require(lambda: len(stage.ledger.sent) == stage.fed, 'blocks the producer')
    stage.stop(producer)


def read_the_rest(stage: Stage, link: str) -> None:
    """A last instance gets whatever remains, and then a last message. `link` names a subscription that must be gone."""
    last = stage.start(url=stage.settings['url'], last=1, **({'link': link, 'durable': 1} if link else {}))
    send(stage, 1, stage.address)
    stage.require(lambda: stage.fed - 1 not in stage.owed(), 'a new instance does not work')
    stage.catch_up()
    stage.stop(last)
