//! Why a cluster cannot be added, changed, removed or tested.

use crate::action::refusal::ClusterRefusal;
use crate::wording::Wording;

impl Wording for ClusterRefusal {
    // A table with one line for each reason.
    #[rustfmt::skip]
    fn sentence(&self) -> String {
        match self {
            Self::EditingSwitchedOff => "clusters come only from the configuration, because `edit_clusters` is false".into(),
            Self::EditingEscapesRules => "clusters come only from the configuration, because another name or chroot would escape its policies and masks, or a `read_only`; `edit_clusters = true` accepts that".into(),
            Self::DemoSavesNothing => "the demo is open to every user of this machine, so it saves no clusters; run `zooscope` to add your own".into(),
            Self::ClusterInConfiguration => "this cluster comes from the configuration; change it there, and reload the console".into(),
            Self::ClusterNameTaken => "a cluster has this name already; choose another".into(),
            Self::OverlapsCluster { cluster } => format!("this leads to znodes of the cluster `{}`, and would escape its protection; use that cluster instead", cluster.text()),
            Self::HiddenByFlag => "`--zookeeper` hides the saved clusters; start the console without it to use this one".into(),
            Self::MayOverlapHidden { cluster } => format!("this could be a second name for the protected cluster `{}`, which `--zookeeper` hides; start the console without that flag, so that it can compare them", cluster.text()),
            Self::ClusterRenamed => "the name of a cluster cannot be changed; add a new cluster instead".into(),
            Self::InvalidCluster { field, error } => format!("{}: {}", field.text(), error.text()),
            Self::LinkLocalServer { server } => format!("`{}` has a link-local address; only the configuration can name such a server", server.text()),
            Self::PasswordNeedsConsent { server } => format!("the password would travel unencrypted to `{}`; turn on TLS, or allow that", server.text()),
            Self::PasswordMissing => "enter the password; a saved one is not used after a change of the address, authentication or TLS".into(),
            Self::PrivateKeyMissing => "enter the private key; a saved one is not used after a change of the address, authentication or TLS".into(),
            Self::TooManyClusters { max } => format!("{max} clusters are saved already; remove one, or use the configuration"),
            Self::TooManyConnectionTests => "too many connections were tried; wait a minute".into(),
            Self::ClusterInUse { cluster } => format!("an action or a job is running in the cluster `{}`; wait for it, or stop it", cluster.text()),
            Self::ClustersChanged => "the clusters have just been changed; try again".into(),
            Self::ClusterIsReadOnly => "actions are disabled, because this cluster is set to read-only".into(),
        }
    }
}
