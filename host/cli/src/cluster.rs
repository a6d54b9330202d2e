//! The flags that name a cluster, and the client of a command.

use core::time::Duration;
use std::sync::OnceLock;

use clap::Args;
use serde_json::{Value, json};
use zepto_client::admin::{Operation, Problem};
use zepto_client::message::Status;
use zepto_client::tables::TableRef;
use zepto_client::{Client, ClientError, ClientOptions, Refusal};
use zepto_console::argument::addresses;
use zepto_console::failure::Failure;
use zepto_console::format;
use zepto_console::remark;
use zepto_console::secret::SecretArgs;
use zepto_console::signal::Signals;

/// Time for a node to answer with what it knows.
pub const ANSWER_WITHIN: Duration = Duration::from_secs(5);
/// Time for the control log to commit an operation.
pub const DECIDE_WITHIN: Duration = Duration::from_secs(15);
/// Time for the first node to answer [`connect`].
const CONNECT_WITHIN: Duration = Duration::from_secs(10);
/// Time for which a service waits for nodes that start.
const START_WITHIN: Duration = Duration::from_secs(30);

/// The nodes to ask, and the format of the answer.
#[derive(Args, Clone, Debug)]
pub struct ClusterArgs {
    /// Address of a node, host:port; may be repeated, and one answer is enough [default: $ZEPTO_AT,
    /// or 127.0.0.1:9000]
    #[arg(long, value_name = "ADDR", default_values_t = addresses(), hide_default_value = true)]
    pub at: Vec<String>,
    /// Print JSON
    #[arg(long)]
    pub json: bool,
    /// The cluster secret
    #[command(flatten)]
    pub secret: SecretArgs,
    #[arg(skip)]
    client: OnceLock<Client>,
}

fn options(name: &str, seeds: &[String], secret: &SecretArgs) -> Result<ClientOptions, Failure> {
    let secret = secret.read()?.cloned();
    Ok(ClientOptions { name: name.to_owned(), secret, ..ClientOptions::new(seeds) })
}

/// Connects for a command that sends ticks to their owners, or reads many from them. `name` is the
/// client's name in the logs of nodes, and `doing` begins an error.
pub async fn connect(
    name: &str,
    doing: &str,
    seeds: &[String],
    secret: &SecretArgs,
    signals: &mut Signals,
) -> Result<Client, Failure> {
    let options = options(name, seeds, secret)?;
    let connected = signals.unless_interrupted(Client::connect(options, CONNECT_WITHIN)).await?;
    connected.map_err(|error| Failure::of_client(doing, &error))
}

/// Waits for the end of an automatic restore from snapshots, and tells the user why it waits.
pub async fn wait_for_automatic_restore(
    client: &Client,
    doing: &str,
    signals: &mut Signals,
) -> Result<(), Failure> {
    let waiting = client.wait_for_return(|gaps| {
        Problem::of_gaps(gaps).iter().for_each(|why| remark!("zepto-host: waiting: {why}"));
    });
    signals.unless_interrupted(waiting).await?.map_err(|error| Failure::of_client(doing, &error))
}

impl ClusterArgs {
    /// The client, which asks only the given nodes.
    pub fn client(&self) -> Result<&Client, Failure> {
        let options =
            ClientOptions { secret: self.secret.read()?.cloned(), ..ClientOptions::new(&self.at) };
        Ok(self.client.get_or_init(|| Client::direct(options).within(ANSWER_WITHIN)))
    }

    /// Calls [`connect`] with the nodes and the secret of these flags.
    pub async fn connect(
        &self,
        name: &str,
        doing: &str,
        signals: &mut Signals,
    ) -> Result<Client, Failure> {
        connect(name, doing, &self.at, &self.secret, signals).await
    }

    /// The same for a service, which may start together with the nodes.
    pub async fn connect_patiently(
        &self,
        name: &str,
        doing: &str,
        signals: &mut Signals,
    ) -> Result<Client, Failure> {
        let options = options(name, &self.at, &self.secret)?;
        let connecting = Client::connect_patiently(options, START_WITHIN);
        let connected = signals.unless_interrupted(connecting).await?;
        connected.map_err(|error| Failure::of_client(doing, &error))
    }

    /// The result of a call of the command `what`. An error gets a hint where the node gives none.
    pub fn explain<T>(&self, what: &str, result: Result<T, ClientError>) -> Result<T, Failure> {
        let doing = self.doing(what);
        result.map_err(|error| {
            let hint = match &error {
                ClientError::Refused { reason: Refusal::NoLeader, .. } => {
                    "nothing can be decided without a majority of the voters; `zepto-host status` \
                     shows which members are missing"
                }
                ClientError::Refused { reason: Refusal::UnknownSymbol, .. } => {
                    "`zepto-host symbols` lists the known symbols"
                }
                ClientError::Unknown(_) => {
                    "the operation may have been carried out; check with `zepto-host status`"
                }
                _ => return Failure::of_client(&doing, &error),
            };
            let text = format!("{doing}: {error}; {hint}");
            match Failure::from(&error) {
                Failure::Because(cause, _) => Failure::Because(cause, text),
                _ => Failure::Failed(text),
            }
        })
    }

    /// The command and its addresses, for the beginning of an error.
    pub fn doing(&self, what: &str) -> String {
        format!("{what} at {}", self.at.join(", "))
    }

    /// The number of a table.
    pub async fn table(&self, what: &str, table: &TableRef) -> Result<u16, Failure> {
        self.explain(what, self.client()?.table_number(table).await)
    }

    /// The status of a node.
    pub async fn status(&self, what: &str) -> Result<Status, Failure> {
        self.explain(what, self.client()?.status(ANSWER_WITHIN).await)
    }

    /// Carries out an operation. Returns the index of its entry in the control log.
    pub async fn operate(&self, what: &str, operation: Operation) -> Result<u64, Failure> {
        self.explain(what, self.client()?.operate(operation, DECIDE_WITHIN).await)
    }

    /// Prints the sentence, or with `--json` the object.
    pub fn print(&self, object: &Value, sentence: &str) -> Result<(), Failure> {
        format::print(&if self.json { format!("{object}\n") } else { format!("{sentence}\n") })
    }

    /// Like [`Self::print`], and adds the index of an operation in the control log to the object.
    pub fn print_result(
        &self,
        index: u64,
        mut object: Value,
        sentence: &str,
    ) -> Result<(), Failure> {
        object["index"] = json!(index);
        self.print(&object, sentence)
    }
}

#[cfg(test)]
mod tests {
    use zepto_console::argument::addresses_in;

    #[test]
    fn default_address_is_that_of_a_node_without_flags() {
        let listen = zepto_node::config::Config::default().listen;
        assert_eq!([addresses_in(""), addresses_in(" ")], [[listen.clone()], [listen]]);
        assert_eq!(addresses_in("a:1, [::1]:2"), ["a:1", "[::1]:2"]);
    }
}
