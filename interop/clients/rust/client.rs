//! A client on fe2o3-amqp: client URL both ADDRESS COUNT SIZE (see ../README.md).
use fe2o3_amqp::link::receiver::CreditMode;
use fe2o3_amqp::types::messaging::Body;
use fe2o3_amqp::types::primitives::{Binary, Value};
use fe2o3_amqp::{Connection, Receiver, Sender, Session};

type Outcome = Result<(), Box<dyn std::error::Error>>;

async fn send(sender: &mut Sender, count: usize, size: usize) -> Outcome {
    let mut outcomes = Vec::new();
    for _ in 0..count {
        let body = Value::Binary(Binary::from(vec![b'x'; size]));
        outcomes.push(sender.send_batchable(body).await?);
    }
    for outcome in outcomes {
        outcome.await?.accepted_or("a message was not accepted")?;
    }
    Ok(())
}

async fn receive(receiver: &mut Receiver, count: usize) -> Outcome {
    for _ in 0..count {
        let delivery = receiver.recv::<Body<Value>>().await?;
        receiver.accept(&delivery).await?;
    }
    Ok(())
}

#[tokio::main]
async fn main() -> Outcome {
    let arguments: Vec<String> = std::env::args().collect();
    let words: Vec<&str> = arguments.iter().map(String::as_str).collect();
    let [_, url, "both", address, count, size] = words[..] else {
        return Err("usage: client amqp://USER:PASSWORD@HOST:PORT both ADDRESS COUNT SIZE".into());
    };
    let (count, size) = (count.parse()?, size.parse()?);
    let mut connection = Connection::open("fe2o3-amqp", url).await?;
    let mut session = Session::begin(&mut connection).await?;
    let mut sender = Sender::attach(&mut session, "sender", address).await?;
    let mut receiver = Receiver::builder()
        .name("receiver")
        .source(address)
        .credit_mode(CreditMode::Auto(10))
        .attach(&mut session)
        .await?;
    tokio::try_join!(
        send(&mut sender, count, size),
        receive(&mut receiver, count)
    )?;
    sender.close().await?;
    receiver.close().await?;
    session.end().await?;
    connection.close().await?;
    println!("sent={count} accepted={count} received={count}");
    Ok(())
}
