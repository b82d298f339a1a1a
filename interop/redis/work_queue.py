"""Runs `sluice channel` and the work queue example on one back end.

Usage: work_queue.py SLUICE EXAMPLE node|cluster [OLDER_SLUICE]

With the command of an earlier release, it checks instead that both share channels.
"""

import json
import re
import select
import shutil
import signal
import subprocess
import sys
import time

from channels import Rig, start_cluster, until

PIPE = subprocess.PIPE
JOBS = 2000
# The options of the example.
OPTIONS = ('--capacity', '16', '--codec', 'json', '--visibility-timeout', '5', '--dead-letter', 'bad-jobs')


def start_node(rig: Rig) -> str:
    node = rig.spawn(rig.sluice, 'node', '--json', '--listen', '127.0.0.1:0', stdout=PIPE)
    assert node.stdout
    return f'amqp://127.0.0.1:{json.loads(node.stdout.readline())["port"]}'


def stat(rig: Rig, *words: str) -> dict[str, str]:
    return {line[:18].strip(): line[18:] for line in rig.channel('stat', *words).splitlines()}


def numbers(count: int) -> bytes:
    return b''.join(b'%d\n' % i for i in range(count))


def only_the_bad_job_is_a_dead_letter(rig: Rig, url: str, example: str) -> None:
    """The workers' database is down for 2 s, one worker is killed, and another is frozen for a while."""
    database = rig.folder / 'database'
    database.mkdir()
    jobs = [{'id': i, 'what': 'paint', 'effort_ms': 2, 'unknown': None} for i in range(JOBS)]
    jobs[0]['what'] = ''
    jobs[JOBS // 2]['effort_ms'] = 6500  # It outlasts the visibility timeout.
    lines = [json.dumps(j).encode() + b'\n' for j in jobs]
    errors = rig.enter_context((rig.folder / 'errors').open('ab'))
    workers = [rig.spawn(example, url, str(database), stderr=errors) for _ in range(4)]
    until('the workers wait', lambda: stat(rig, 'jobs', url, *OPTIONS)['waiting receivers'] == '4')
    producer = rig.spawn(rig.sluice, 'channel', 'send', 'jobs', url, *OPTIONS, stdin=PIPE, pipesize=1 << 18,
                         stderr=subprocess.DEVNULL)
    assert producer.stdin
    producer.stdin.write(b''.join(lines[:JOBS // 4]))
    producer.stdin.flush()
    until('jobs get done', (database / '100').exists)
    workers.pop().kill()
    away = database.rename(rig.folder / 'away')
    producer.stdin.write(b''.join(lines[JOBS // 4:]))
    producer.stdin.close()
    time.sleep(2)
    workers[0].send_signal(signal.SIGSTOP)
    away.rename(database)
    assert producer.wait(120) == 0
    rig.channel('close', 'jobs', url, '--keep-closed', '1h')
    for worker in workers[1:]:
        worker.wait(120)
    workers[0].send_signal(signal.SIGCONT)
    workers[0].wait(120)
    said = (rig.folder / 'errors').read_bytes()
    assert [w.returncode for w in workers] == [0] * 3, said
    assert b'cannot write' in said
    assert {int(p.name) for p in database.iterdir()} == set(range(1, JOBS))

    shown = stat(rig, 'jobs', url)
    expected = {'size': '0', 'dead letters': '1', 'visibility': '5 s', 'tries max': '10', 'codec': 'json',
                'dead-letter queue': 'bad-jobs'}
    assert expected.items() <= shown.items() and 3000 < int(shown['keep closed'][:-2]) <= 3600, shown
    assert rig.channel('requeue', 'jobs', url) == 'requeued 1 of 1 dead letters\n'
    assert rig.channel('recv', 'jobs', url) == lines[0].decode()
    rig.channel('destroy', 'jobs', url)


def dead_letters_return_in_order_as_room_allows(rig: Rig, url: str, example: str) -> None:
    worker = rig.spawn(example, url, str(rig.folder), stderr=PIPE)
    rig.channel('send', 'jobs', url, *OPTIONS, stdin=numbers(30))  # These are not jobs.
    rig.channel('close', 'jobs', url)
    said = worker.communicate(timeout=120)[1]
    logged = said.count(b"a value goes to the dead-letter queue 'bad-jobs'")
    assert logged > 0 and said.count(b"channel 'jobs'") == 30 + logged, said
    if url.startswith('amqp'):  # The worker's close can pass the end of its handle, which the node then keeps for 60 s.
        rig.channel('destroy', 'jobs', url, *OPTIONS)
    shared = ('--dead-letter', 'bad-jobs', '--capacity')
    assert '0 of 0' in rig.channel('requeue', '{jobs}other', url, '--codec', 'json', *shared, '4')
    assert 'another codec' in rig.channel('requeue', 'jobs', url, *shared, '4', succeeds=False)
    assert '49 days' in rig.channel('stat', 'long', url, '--capacity', '1', '--visibility-timeout', '100d',
                                    succeeds=False)
    assert '1 of 30' in rig.channel('requeue', 'jobs', url, '--codec', 'json', *shared, '0', '--count', '1')
    first = rig.channel('recv', 'jobs', url, '--now')
    assert '16 of 29' in rig.channel('requeue', 'jobs', url, *OPTIONS, '--now', succeeds=False)
    rest = rig.spawn(rig.sluice, 'channel', 'requeue', 'jobs', url, stdout=PIPE)
    assert first + rig.channel('recv', 'jobs', url, '--count', '29') == numbers(30).decode()
    assert rest.wait(120) == 0
    assert stat(rig, 'jobs', url, *OPTIONS)['dead letters'] == '0'


def an_interrupted_send_stops_and_says_how_far_it_got(rig: Rig, url: str) -> None:
    (rig.folder / 'lines').write_bytes(numbers(100_000))
    where = ('lines', url, '--capacity', '50000')
    sender = rig.spawn(rig.sluice, 'channel', 'send', *where, stderr=PIPE,
                       stdin=rig.enter_context((rig.folder / 'lines').open('rb')))
    until('it sends', lambda: stat(rig, *where)['size'] != '0')
    sender.send_signal(signal.SIGINT)
    sent = re.search(rb'interrupted: (\d+) sent; the rest', sender.communicate(timeout=120)[1])
    assert sender.returncode == 1 and sent
    assert stat(rig, *where)['size'] == sent[1].decode()

    where = ('partial', url, '--capacity', '4')
    sender = rig.spawn(rig.sluice, 'channel', 'send', *where, stdin=PIPE, stderr=PIPE)
    assert sender.stdin
    sender.stdin.write(b'whole\nunfinished')
    sender.stdin.flush()
    until('it sends', lambda: stat(rig, *where)['size'] == '1')
    sender.send_signal(signal.SIGINT)
    assert sender.wait(120) == 1


def a_send_that_stops_has_sent_exactly_the_lines_before(rig: Rig, url: str) -> None:
    where = ('prefix', url, '--capacity', '300')
    assert 'not sent: line 301\n' in rig.channel('send', *where, '--timeout', '1', stdin=numbers(2000), succeeds=False)
    assert rig.channel('recv', *where, '--count', '100') == numbers(100).decode()
    assert rig.channel('send', *where, '--now', stdin=numbers(150), succeeds=False).count('not sent') == 50
    assert rig.channel('recv', *where, '--now').encode() == numbers(300)[len(numbers(100)):] + numbers(100)
    assert 'line 201 ' in rig.channel('send', *where, stdin=numbers(200) + b'a\rb\nc\n', succeeds=False)
    assert rig.channel('recv', *where, '--now') == numbers(200).decode()


def only_the_lines_that_were_read_leave_the_channel(rig: Rig, url: str) -> None:
    where = ('read', url, '--capacity', '3000')
    rig.channel('send', *where, stdin=numbers(3000))
    receiver = rig.spawn(rig.sluice, 'channel', 'recv', *where, stdout=PIPE, stderr=subprocess.DEVNULL, bufsize=0)
    assert receiver.stdout
    read = b''.join(receiver.stdout.readline() for _ in range(700))
    receiver.stdout.close()
    assert receiver.wait(120) == 1
    assert read + rig.channel('recv', *where, '--now').encode() == numbers(3000)


def an_interrupted_recv_leaves_nothing_behind(rig: Rig, url: str) -> None:
    where = ('idle', url, '--capacity', '4')
    receiver = rig.spawn(rig.sluice, 'channel', 'recv', *where)
    until('it waits', lambda: stat(rig, *where)['waiting receivers'] == '1')
    receiver.send_signal(signal.SIGINT)
    assert receiver.wait(120) == 0
    for _ in range(2):
        rig.channel('send', *where, '--body', 'v')
        rig.channel('close', *where)
        assert rig.channel('recv', *where) == 'v\n'

    where = ('busy', url, '--capacity', '200')
    rig.channel('send', *where, stdin=numbers(200))
    rig.channel('close', *where, '--keep-closed', '1h')
    receiver = rig.spawn(rig.sluice, 'channel', 'recv', *where, stdout=PIPE)
    assert receiver.stdout
    first = receiver.stdout.readline()
    receiver.terminate()
    assert first + receiver.stdout.read() + rig.channel('recv', *where).encode() == numbers(200)


def a_slow_reader_gets_each_value_once(rig: Rig, url: str) -> None:
    where = ('slow', url, '--capacity', '4', '--visibility-timeout', '2')
    lines = b''.join(letter * 100_000 + b'\n' for letter in (b'a', b'b'))  # Each fills the pipe.
    rig.channel('send', *where, stdin=lines)
    rig.channel('close', *where)
    receiver = rig.spawn(rig.sluice, 'channel', 'recv', *where, stdout=PIPE)
    until('it holds a value', lambda: stat(rig, *where)['unacknowledged'] == '1')
    time.sleep(3)
    assert receiver.communicate(timeout=120)[0] == lines and receiver.returncode == 0


def a_reader_that_reads_nothing_takes_nothing(rig: Rig, url: str) -> None:
    where = ('unread', url, '--capacity', '4')
    rig.channel('send', *where, stdin=numbers(3))
    rig.channel('close', *where)
    for is_interrupted in (False, True):
        receiver = rig.spawn(rig.sluice, 'channel', 'recv', *where, stdout=PIPE, stderr=subprocess.DEVNULL)
        assert receiver.stdout and select.select([receiver.stdout], [], [], 120)[0]
        if is_interrupted:
            receiver.send_signal(signal.SIGINT)
        else:
            receiver.stdout.close()
        assert receiver.wait(120) == 1
    assert rig.channel('recv', *where) == numbers(3).decode()


def busy_readers_do_not_fill_the_channel(rig: Rig, url: str) -> None:
    where = ('workers', url, '--capacity', '1')
    receivers = [rig.spawn(rig.sluice, 'channel', 'recv', *where, '--count', '1', stdout=PIPE) for _ in range(4)]
    rig.channel('send', *where, '--timeout', '20', stdin=numbers(4))
    until('each has a value', lambda: stat(rig, *where)['unacknowledged'] == '4')
    assert b''.join(sorted(r.communicate(timeout=120)[0] for r in receivers)) == numbers(4)


def recv_adopts_options_and_refuses_another_codec(rig: Rig, url: str) -> None:
    rig.channel('send', 'text', url, '--capacity', '1', '--body', 'v')
    assert "codec is 'text'" in rig.channel('recv', 'text', url, '--codec', 'json', '--now', succeeds=False)
    assert rig.channel('recv', 'text', url, '--now') == 'v\n'
    rig.channel('send', 'once', url, '--capacity', '1', '--at-most-once', '--body', 'v')
    assert rig.channel('recv', 'once', url, '--now') == 'v\n'


def releases_share_a_channel(one: Rig, other: Rig, url: str) -> None:
    for sender, receiver in ((one, other), (other, one)):
        for capacity in ('0', '3', '100'):
            where = ('shared', url, '--capacity', capacity)
            sending = sender.spawn(sender.sluice, 'channel', 'send', *where, stdin=PIPE, stderr=PIPE)
            assert sending.stdin
            sending.stdin.write(numbers(50))
            sending.stdin.close()
            time.sleep(1.2)  # A waiting sender polls meanwhile.
            assert stat(receiver, *where)['capacity'] == capacity
            assert receiver.channel('recv', *where, '--count', '50') == numbers(50).decode()
            assert sending.wait(120) == 0


def main() -> int:
    sluice, example, backend = sys.argv[1:4]
    if backend == 'cluster' and not (shutil.which('redis-server') and shutil.which('redis-cli')):
        print('skipped: needs redis-server and redis-cli on the PATH')
        return 77
    with Rig(sluice) as rig:
        url = start_node(rig) if backend == 'node' else f'redis://{start_cluster(rig)[0].address}'
        if len(sys.argv) > 4:
            older = rig.enter_context(Rig(sys.argv[4]))
            releases_share_a_channel(rig, older, url)
            if backend == 'node':
                releases_share_a_channel(rig, older, start_node(older))
            return 0
        an_interrupted_send_stops_and_says_how_far_it_got(rig, url)
        a_send_that_stops_has_sent_exactly_the_lines_before(rig, url)
        only_the_lines_that_were_read_leave_the_channel(rig, url)
        an_interrupted_recv_leaves_nothing_behind(rig, url)
        a_slow_reader_gets_each_value_once(rig, url)
        a_reader_that_reads_nothing_takes_nothing(rig, url)
        busy_readers_do_not_fill_the_channel(rig, url)
        recv_adopts_options_and_refuses_another_codec(rig, url)
        dead_letters_return_in_order_as_room_allows(rig, url, example)
        only_the_bad_job_is_a_dead_letter(rig, url, example)
    return 0


if __name__ == '__main__':
    sys.exit(main())
