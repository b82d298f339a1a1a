#!/usr/bin/env python3
"""A client on the AMQP engine of Azure's Python SDK: client.py URL both ADDRESS COUNT SIZE (see ../README.md).

The SDK's public clients need Azure's token service, so this program drives the engine as they do: with their session
windows, one send at a time, and new credit when the last is used.
"""
import sys
import urllib.parse

from azure.servicebus._pyamqp import Connection, constants
from azure.servicebus._pyamqp.message import Message
from azure.servicebus._pyamqp.outcomes import Accepted
from azure.servicebus._pyamqp.sasl import SASLPlainCredential


def transfer(url: str, address: str, count: int, size: int) -> bool:
    sent = settled = accepted = received = 0

    def on_outcome(_reason: object, state: dict[str, object] | None) -> None:
        nonlocal settled, accepted
        settled += 1
        accepted += 'accepted' in (state or {})

    def on_message(_frame: object, _message: Message) -> Accepted:
        nonlocal received
        received += 1
        return Accepted()

    login = urllib.parse.urlparse(url)
    with Connection(url, sasl_credential=SASLPlainCredential(login.username, login.password), use_tls=False) as connection:
        session = connection.create_session(incoming_window=constants.INCOMING_WINDOW,
                                            outgoing_window=constants.OUTGOING_WINDOW)
        session.begin()
        while session.state != constants.SessionState.MAPPED:
            connection.listen(wait=0.2)
        modes = {'send_settle_mode': constants.SenderSettleMode.Unsettled,
                 'rcv_settle_mode': constants.ReceiverSettleMode.First}
        sender = session.create_sender_link(address, **modes)
        receiver = session.create_receiver_link(address, link_credit=10, on_transfer=on_message, **modes)
        for link in sender, receiver:
            link.attach()
            while link.get_state() != constants.LinkState.ATTACHED:
                connection.listen(wait=0.2)
        while session.state == constants.SessionState.MAPPED and settled == accepted and min(accepted, received) < count:
            if sent == accepted < count:
                sender.send_transfer(Message(data=[b'x' * size]), on_send_complete=on_outcome, send_async=True)
                sent += 1
            sender.update_pending_deliveries()
            if receiver.current_link_credit <= 0:
                receiver.flow()
            connection.listen(wait=0.2)
    print(f'sent={sent} accepted={accepted} received={received}')
    return accepted == received == count


if __name__ == '__main__':
    if len(sys.argv) != 6 or sys.argv[2] != 'both':
        sys.exit(__doc__)
    sys.exit(0 if transfer(sys.argv[1], sys.argv[3], int(sys.argv[4]), int(sys.argv[5])) else 1)
