//! The sums of the items that have the same priority, or the same value in a field.

use zooscope_model::sums::Groups;
use zooscope_model::{Declarations, DeclaredRecipe};
use zooscope_protocol::Declaration;
use zooscope_protocol::access::redact::Masks;

use super::*;

const MAIL: &str = r#"{"type": "mail", "args": {"tenant": 7}}"#;
const DELETE: &str = r#"{"type": "delete", "args": {"tenant": 7}}"#;

impl Simulation {
    fn name_fields(&mut self, fields: &[&str]) {
        self.declare(Declaration {
            fields: fields.iter().copied().map(str::to_owned).collect(),
            note: Some("A note keeps the setting valid without fields.".to_owned()),
            ..Declaration::new(String::new(), "/*".to_owned())
        });
    }

    /// Replaces all settings by one, which is in force from the next second.
    fn declare(&mut self, setting: Declaration) {
        let all = Declarations::default().with(DeclaredRecipe::new(setting).unwrap());
        self.apply(Input::Declarations(Arc::new(all.unwrap())));
        self.settle();
    }

    /// Returns the stored groups of each column.
    fn columns(&mut self, queue: &str, reader: &dyn Reader) -> Vec<Groups> {
        self.settle();
        let (sums, queue) = (&self.recorder.sums, path(queue));
        sums.save(Duration::ZERO);

        let times = (Timestamp(START), self.now());
        let range = sums.read(times, Scope::Queue(&queue), reader, &self.revision);
        let range = range.unwrap();
        let cells = range.queue_cells(&queue).iter();
        Vec::from_iter(cells.filter_map(|cell| Some(cell.sums.details.as_ref()?.groups.clone())))
    }

    fn groups(&mut self, queue: &str, reader: &dyn Reader) -> Groups {
        let mut all = Groups::default();
        for column in self.columns(queue, reader) {
            all.add(&column);
        }
        all
    }

    /// Simulates a mail that takes 500 ms, and a deletion that fails twice after two seconds.
    fn process_two_types(&mut self) {
        self.create(&item(0), 0, MAIL);
        self.create(&item(1), 0, DELETE);
        self.publish(100);
        self.create(&claim(0), 7, "worker-a");
        self.publish(500);
        self.delete_together(&[&item(0), &claim(0)]);

        for _ in 0..2 {
            self.create(&claim(1), 7, "worker-a");
            self.publish(2_000);
            self.delete(&claim(1));
            self.publish(500);
        }
    }
}

/// Returns each value of a field with its arrivals, returned items, attempts and busy time.
fn values<'a>(groups: &'a Groups, field: &str) -> Vec<(&'a str, [u64; 4])> {
    let values = groups.fields[field].values.iter();
    Vec::from_iter(values.map(|(value, sums)| {
        let (count, busy_ms) = (sums.attempts.count, sums.attempts.busy_ms);
        (
            &**value,
            [sums.arrived, sums.returned_items, count, busy_ms],
        )
    }))
}

#[test]
fn named_fields_split_arrivals_returns_and_attempts() {
    let mut run = Simulation::new(Vec::new());
    run.name_fields(&["type", "args.tenant"]);
    run.process_two_types();

    let groups = run.groups("/q", &Unrestricted);
    assert_eq!(
        values(&groups, "type"),
        [("delete", [1, 1, 2, 4_000]), ("mail", [1, 0, 1, 500])]
    );
    assert_eq!(values(&groups, "args.tenant"), [("7", [2, 1, 3, 4_500])]);

    let details = run.history("/q", &Unrestricted).figures.details.unwrap();
    let field = &details.fields[1];
    assert_eq!((details.returned_items, &*field.field), (1, "type"));
    assert_eq!(field.values[0].attempts.mean_ms, Some(2_000));
}

#[test]
fn without_a_setting_only_counts_are_stored() {
    let mut run = Simulation::new(Vec::new());
    run.process_two_types();

    let expected = Groups {
        returned_items: 1,
        arrivals_by_priority: [(100, 2)].into(),
        ..Groups::default()
    };
    assert_eq!(run.groups("/q", &Unrestricted), expected);
}

#[test]
fn masked_values_are_neither_stored_nor_read() {
    let masks = || vec![PathPattern::parse("/q/entries/*").unwrap()];
    let groups = |stored, reader: &dyn Reader| {
        let mut run = Simulation::new(stored);
        run.name_fields(&["type"]);
        run.process_two_types();
        run.groups("/q", reader)
    };

    assert!(values(&groups(masks(), &Unrestricted), "type").is_empty());

    let read = groups(Vec::new(), &Masks(masks()));
    assert_eq!((read.fields.len(), read.returned_items), (0, 1));
}

#[test]
fn running_attempt_is_charged_while_its_field_is_named() {
    let mut run = Simulation::new(Vec::new());
    run.create(&item(0), 0, MAIL);
    run.create(&claim(0), 7, "worker-a");
    run.settle();
    run.name_fields(&["type"]);
    run.name_fields(&[]);

    let columns = run.columns("/q", &Unrestricted);
    let named = Vec::from_iter(columns.iter().filter(|it| !it.fields.is_empty()));
    assert_eq!(named.len(), 3, "{columns:?}");
    for groups in named {
        assert_eq!(groups.fields["type"].recorded_ms, 1_000);
        assert_eq!(values(groups, "type"), [("mail", [0, 0, 0, 1_000])]);
    }
}

#[test]
fn item_that_returns_under_new_names_counts_once() {
    for is_claim_read_first in [false, true] {
        let mut run = Simulation::new(Vec::new());
        run.declare(Declaration {
            fields: vec!["type".to_owned()],
            claims: Some("/c-locks".to_owned()),
            ..Declaration::new(String::new(), "/c".to_owned())
        });
        run.create(&path("/c"), 0, "");
        run.create(&path("/c-locks"), 0, "");
        let znodes =
            |number: u32| ["c", "c-locks"].map(|it| path(&format!("/{it}/queue-{number:010}")));
        run.create(&znodes(0)[0], 0, &framed(MAIL));
        run.create(&znodes(1)[0], 0, &framed(DELETE));
        run.publish(1_000);

        // The mail is finished, and the deletion fails three times.
        for number in 0..4 {
            let [item, claim] = znodes(number);
            run.create(&claim, 7, "");
            run.publish(1_000);
            if is_claim_read_first {
                run.zxid += 1;
                run.delete(&claim);
                run.publish(0);
                run.zxid -= 2;
            }

            run.delete(&item);
            if number > 0 {
                run.zxid -= 1;
                run.create(&znodes(number + 1)[0], 0, &framed(DELETE));
            }
            run.publish(0);
            match is_claim_read_first {
                true => run.zxid += 1,
                false => run.delete(&claim),
            }
        }

        let groups = run.groups("/c", &Unrestricted);
        assert_eq!(groups.returned_items, 1, "{is_claim_read_first}");
        assert_eq!(
            values(&groups, "type"),
            [("delete", [1, 1, 3, 3_000]), ("mail", [1, 0, 1, 1_000])],
            "{is_claim_read_first}"
        );
    }
}

#[test]
fn plain_queue_keeps_ten_short_values_of_each_field() {
    let mut run = Simulation::new(Vec::new());
    run.name_fields(&["id", "type"]);
    run.create(&path("/p"), 0, "");

    let long = format!(r#"{{"type": "{}"}}"#, "x".repeat(65));
    let odd = [long, r#"{"type": ["mail"]}"#.to_owned(), "mail".to_owned()];
    let id = |number: u32| if number % 3 == 1 { 999 } else { number };
    let mails = (0..300).map(|number| format!(r#"{{"id": {}, "type": "mail"}}"#, id(number)));
    for (number, data) in mails.chain(odd).enumerate() {
        run.create(&path(&format!("/p/entry-005-{number:010}")), 0, &data);
    }

    let groups = run.groups("/p", &Unrestricted);
    assert_eq!(values(&groups, "type"), [("mail", [300, 0, 0, 0])]);
    let ids = values(&groups, "id");
    assert_eq!((ids.len(), ids[9]), (10, ("999", [100, 0, 0, 0])));
    assert_eq!(groups.arrivals_by_priority[&5], 303);
}
