// The form that edits a secret. It keeps the user's input if saving fails.

import javax.swing.JPasswordField

class Editor(
    private val window: Window,
    private val secrets: Secrets,
    private val secret: Item,
    private val onClose: () -> Unit,
) {
    /** Shows the values of [opened], with the [unsaved] ones in their place. */
    fun show(opened: Snapshot, unsaved: Map<String, String> = emptyMap()) {
        val values = opened.values + unsaved
        // A text field would turn a number into a string, and drop a certificate's line breaks.
        val fields = values.filterValues { it is String && '\n' !in it }.mapValues { passwordField("${it.value}") }
        val cancel = window.button("Cancel") { onClose() }
        // A failed save may have been applied, so a key that is typed back to its old value must be sent again.
        val edited = mutableSetOf<String>()
        val save = window.button("Save") {
            val typed = fields.mapValues { String(it.value.password) }
            edited += typed.keys.filter { typed[it] != opened.values[it] }
            val changes = typed.filterKeys { it in edited }
            whileDisabled(fields.values + cancel) { if (changes.isEmpty()) onClose() else save(opened, changes) }
        }
        val rows = values.keys.map { key -> listOf(label(key), fields[key] ?: label("Only single lines of text can be edited.")) }
        window.show(section(label("Edit ${secret.title}", "h2"), row(cancel, save), table(rows)), save)
    }

    private suspend fun save(opened: Snapshot, changes: Map<String, String>) {
        window.tell("Saving…")
        val newer = secrets.save(secret, opened, changes)
        if (newer == null) {
            onClose()
            window.tell("Saved ${secret.title}.")
        } else {
            val keys = (opened.values.keys + newer.values.keys).filter { opened.values[it] != newer.values[it] }
            val changed = keys.joinToString().ifEmpty { "same values" }
            show(newer, changes)
            window.warn("Someone changed this secret ($changed). Save again to apply your edits over theirs, or cancel.")
        }
    }
}

private fun passwordField(value: String) = JPasswordField(value, 12).apply {
    putClientProperty("FlatLaf.style", "showRevealButton: true")
}
