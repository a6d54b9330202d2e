//! `zepto-host access` edits an access file, and `zepto-host whoami` asks a node.

use std::fs::{self, File};
use std::io::{self, ErrorKind, Write};
use std::os::unix::fs::{MetadataExt, fchown};
use std::path::{Path, PathBuf};

use clap::builder::{PossibleValuesParser, TypedValueParser};
use clap::{Args, Subcommand};
use jiff::Timestamp;
use jiff::tz::TimeZone;
use serde_json::json;
use tempfile::NamedTempFile;
use zepto_client::message::{Restriction, Role, Whoami};
use zepto_client::tables::TableRef;
use zepto_console::argument::{ArgumentError, parse_time};
use zepto_console::failure::Failure;
use zepto_console::format::print;
use zepto_console::remark;
use zepto_console::table::{Table, or_dash};
use zepto_node::access::{AccessFile, Entry};

use crate::cluster::ClusterArgs;

/// Add, list and remove the identities of an access file
#[derive(Args, Debug)]
#[command(after_help = "\
Examples:
  zepto-host access add ann --role reader --symbols 'ES*' --file access.toml --key-file ann.key
  zepto-host access list --file access.toml
  zepto-host access remove ann --file access.toml

Give the file to every node with --access-file; they follow its changes. A client gives its key with
--secret-file. Each role includes the earlier ones: monitor, reader, producer, operator, admin.")]
pub struct AccessArgs {
    #[command(subcommand)]
    action: Action,
}

#[derive(Debug, Subcommand)]
enum Action {
    /// Add an identity, and write its key
    Add(AddArgs),
    /// Show the identities
    List {
        /// The access file
        #[arg(long, value_name = "FILE")]
        file: PathBuf,
        /// Print JSON
        #[arg(long)]
        json: bool,
    },
    /// Give an identity a new key; the old one works until `remove --old-key`
    Rotate {
        #[command(flatten)]
        identity: Named,
        /// A new file for the key
        #[arg(long, value_name = "FILE")]
        key_file: PathBuf,
    },
    /// Remove an identity
    Remove {
        #[command(flatten)]
        identity: Named,
        /// Only remove the older of its two keys
        #[arg(long)]
        old_key: bool,
    },
}

#[derive(Args, Debug)]
struct Named {
    /// Name of the identity
    name: String,
    /// The access file
    #[arg(long, value_name = "FILE")]
    file: PathBuf,
}

#[derive(Args, Debug)]
struct AddArgs {
    #[command(flatten)]
    identity: Named,
    /// What it may do; node is for the certificates of nodes
    #[arg(long, value_parser = roles())]
    role: Role,
    /// Only these symbols of a reader or producer: names, and prefixes such as 'ES*'
    #[arg(long, value_name = "SYMBOL,...", value_delimiter = ',')]
    symbols: Option<Vec<String>>,
    /// Only this table, by its name or number; may be repeated
    #[arg(long, value_name = "TABLE", value_delimiter = ',')]
    table: Option<Vec<TableRef>>,
    /// When it ends; a date is the beginning of that day in UTC
    #[arg(long, value_name = "DATE", value_parser = parse_end)]
    expires: Option<Timestamp>,
    /// Give shared memory to its producers that run as this user id; may be repeated
    #[arg(long, value_name = "UID")]
    unix_user: Vec<u32>,
    /// It shows a certificate that has this alternative name: a DNS name, an e-mail address, a
    /// user principal name, or a URI such as spiffe://firm/desk
    #[arg(long, value_name = "NAME")]
    certificate: Option<String>,
    /// A new file for its key
    #[arg(long, value_name = "FILE", required_unless_present = "certificate")]
    key_file: Option<PathBuf>,
}

/// Show the identity and the rights of a key or certificate
#[derive(Args, Debug)]
#[command(after_help = "\
Examples:
  zepto-host whoami --secret-file ann.key --at localhost:9000

Nodes with the same identities show the same digest.")]
pub struct WhoamiArgs {
    #[command(flatten)]
    cluster: ClusterArgs,
}

fn roles() -> impl TypedValueParser<Value = Role> {
    let named = |name: String| Role::ALL.into_iter().find(|it| it.name() == name).ok_or("no role");
    PossibleValuesParser::new(Role::ALL.map(Role::name)).try_map(named)
}

fn parse_end(text: &str) -> Result<Timestamp, ArgumentError> {
    let time_ns = parse_time(text)?.nanoseconds(&TimeZone::UTC)?;
    Ok(Timestamp::from_nanosecond(time_ns.into())?)
}

/// Runs `access`.
pub fn run(AccessArgs { action }: AccessArgs) -> Result<(), Failure> {
    match action {
        Action::Add(args) => add(args),
        Action::List { file, json } => list(&read(&file)?, json),
        Action::Rotate { identity, key_file } => {
            identity.edit("has a new key", Some(&key_file), |old| old.map(Some).ok_or(UNKNOWN))
        }
        Action::Remove { identity, old_key: false } => {
            identity.edit("is removed", None, |old| old.map(|_| None).ok_or(UNKNOWN))
        }
        Action::Remove { identity, .. } => identity.edit("has only its new key", None, |old| {
            let mut entry = old.ok_or(UNKNOWN)?;
            entry.keys.pop();
            if entry.keys.is_empty() { Err("has no old key") } else { Ok(Some(entry)) }
        }),
    }
}

const UNKNOWN: &str = "is not there; `zepto-host access list` shows the names";

fn add(args: AddArgs) -> Result<(), Failure> {
    let entry = Entry {
        role: args.role,
        symbols: args.symbols,
        tables: args.table,
        expires: args.expires.map(|end| end.to_string()),
        unix_users: args.unix_user,
        certificate: args.certificate,
        keys: Vec::new(),
    };
    if entry.has_expired(Timestamp::now()) {
        remark!("zepto-host: warning: --expires is in the past, so no node takes the identity");
    }
    args.identity.edit("is added", args.key_file.as_deref(), |old| match old {
        Some(_) => Err("is there already; remove it first, or use `zepto-host access rotate`"),
        None => Ok(Some(entry)),
    })
}

impl Named {
    /// Changes the identity, and gives it a new key if there is a file for one. The access file is
    /// replaced atomically, and a lock on its folder keeps concurrent commands apart.
    fn edit(
        &self,
        done: &str,
        key_file: Option<&Path>,
        change: impl FnOnce(Option<Entry>) -> Result<Option<Entry>, &'static str>,
    ) -> Result<(), Failure> {
        let name = &self.name;
        let path = &self.file.canonicalize().unwrap_or(self.file.clone());
        let lock = File::open(folder(path)).and_then(|folder| folder.lock().map(|()| folder));
        let _lock = lock.map_err(|error| failure(path, error))?;
        let old = fs::metadata(path).ok();
        let mut file = if old.is_some() { read(path)? } else { AccessFile::default() };
        let changed = change(file.identities.remove(name));
        let mut entry =
            changed.map_err(|why| failure(path, format!("the identity {name:?} {why}")))?;
        let key = key_file.zip(entry.as_mut()).map(|(path, entry)| (path, entry.add_key()));
        file.identities.extend(entry.map(|entry| (name.clone(), entry)));
        let text = file.print().map_err(|why| Failure::Usage(format!("access: {why}")))?;
        if let Some((path, key)) = key {
            write(path, &(key + "\n"), None).map_err(|error| failure(path, error))?;
        }
        if let Err(error) = write(path, &text, old) {
            key_file.map_or(Ok(()), fs::remove_file)?;
            return Err(failure(path, error));
        }
        let key =
            key_file.map(|it| format!("; the key is in {}", it.display())).unwrap_or_default();
        print(&format!("{name} {done}{key}\n"))
    }
}

fn failure(path: &Path, why: impl std::fmt::Display) -> Failure {
    Failure::failed("access", format!("{}: {why}", path.display()))
}

fn folder(path: &Path) -> &Path {
    path.parent().filter(|it| !it.as_os_str().is_empty()).unwrap_or(Path::new("."))
}

fn read(path: &Path) -> Result<AccessFile, Failure> {
    let text = AccessFile::read(path).map_err(|error| failure(path, error))?;
    AccessFile::parse(&text).map_err(|why| failure(path, why))
}

/// Writes a new file that only its owner can read, or replaces one and keeps who can read that.
fn write(path: &Path, text: &str, old: Option<fs::Metadata>) -> io::Result<()> {
    let mut new = NamedTempFile::new_in(folder(path))?;
    if let Some(old) = &old {
        fchown(&new, Some(old.uid()), Some(old.gid()))?;
        new.as_file().set_permissions(old.permissions())?;
    }
    new.write_all(text.as_bytes())?;
    new.as_file().sync_all()?;
    match if old.is_some() { new.persist(path) } else { new.persist_noclobber(path) } {
        Ok(_) => File::open(folder(path))?.sync_all(),
        Err(failed) if failed.error.kind() == ErrorKind::AlreadyExists => {
            Err(io::Error::other("the file exists; name another one"))
        }
        Err(failed) => Err(failed.error),
    }
}

fn listed<T: ToString>(items: Option<&[T]>) -> String {
    match items {
        None => "all".into(),
        Some([]) => "-".into(),
        Some(items) => Vec::from_iter(items.iter().map(T::to_string)).join(","),
    }
}

fn list(AccessFile { identities, .. }: &AccessFile, json: bool) -> Result<(), Failure> {
    let ids = |entry: &Entry| Vec::from_iter(entry.valid_keys().map(|key| key.id().to_string()));
    let has_expired = |entry: &Entry| entry.has_expired(Timestamp::now());
    if json {
        let all = identities.iter().map(|(name, it)| {
            json!({
                "name": name, "role": it.role, "symbols": it.symbols, "tables": it.tables,
                "expires": it.expires, "expired": has_expired(it), "unix_users": it.unix_users,
                "certificate": it.certificate, "key_ids": ids(it),
            })
        });
        return print(&format!("{}\n", json!({ "identities": Vec::from_iter(all) })));
    }
    let table = Table::of(identities)
        .left("NAME", |(name, _)| (*name).clone())
        .left("ROLE", |(_, it)| it.role)
        .left("SYMBOLS", |(_, it)| listed(it.symbols.as_deref()))
        .left("TABLES", |(_, it)| listed(it.tables.as_deref()))
        .left("EXPIRES", |(_, it)| {
            or_dash(it.expires.as_ref()) + if has_expired(it) { " (expired)" } else { "" }
        })
        .left("USERS", |(_, it)| listed(Some(&it.unix_users)))
        .left("CERTIFICATE", |(_, it)| or_dash(it.certificate.as_ref()))
        .left("KEY IDS", |(_, it)| listed(Some(&ids(it))));
    print(&table.text())
}

/// Runs `whoami`.
pub async fn whoami(WhoamiArgs { cluster }: WhoamiArgs) -> Result<(), Failure> {
    let Whoami { name, role, restriction, expires, digest, problems } =
        cluster.explain("whoami", cluster.client()?.whoami().await)?;
    problems.iter().for_each(|problem| remark!("zepto-host: warning: {problem}"));
    let Restriction { symbols, tables } = restriction;
    let mut text = format!("{name}: {role}");
    text.extend(symbols.as_deref().map(|it| format!(", symbols {}", listed(Some(it)))));
    text.extend(tables.as_deref().map(|it| format!(", tables {}", listed(Some(it)))));
    text.extend(expires.as_ref().map(|end| format!(", until {end}")));
    text += &match &digest {
        Some(digest) => format!(" (access file {digest})"),
        None => " (the node has no access file, so every client may do everything)".into(),
    };
    let object = json!({
        "name": name, "role": role, "symbols": symbols, "tables": tables, "expires": expires,
        "digest": digest, "problems": problems,
    });
    cluster.print(&object, &text)
}
