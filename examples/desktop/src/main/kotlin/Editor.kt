// The form that edits a secret. It keeps the user's input if saving fails.

import java.awt.event.KeyEvent
import javax.swing.JButton
import javax.swing.JComponent
import javax.swing.JPasswordField
import javax.swing.KeyStroke

private val LINE_BREAK = Regex("""\R""")
private val FINAL_LINE_BREAK = Regex("""\R\z""")
private val ESCAPE = KeyStroke.getKeyStroke(KeyEvent.VK_ESCAPE, 0)

class Editor(
    private val window: Window,
    private val secrets: Secrets,
    private val secret: Item,
    private val onClose: () -> Unit,
) {
    private var isPasteRefused = false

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
            whileLocked(fields.values, cancel) { if (changes.isEmpty()) onClose() else save(opened, changes) }
        }
        val rows = values.keys.map { key ->
            listOf(wrappedLabel(key), fields[key] ?: wrappedLabel("Only single lines of text can be edited."))
        }
        val form = section(label("Edit ${secret.title}", "h2"), row(cancel, save), table(rows))
        form.registerKeyboardAction({ cancel.doClick() }, ESCAPE, JComponent.WHEN_IN_FOCUSED_WINDOW)
        window.show(form, save, focus = fields.values.firstOrNull() ?: cancel)
    }

    private fun passwordField(value: String): JPasswordField = object : JPasswordField(value, 12) {
        // Swing would turn each pasted line break into a space, which the mask hides.
        override fun replaceSelection(content: String?) {
            val line = content.orEmpty().replace(FINAL_LINE_BREAK, "")
            if (LINE_BREAK in line) {
                isPasteRefused = true
                window.warn("Nothing was pasted: the text has more than one line. Copy only the value.")
                return
            }
            if (isPasteRefused) window.tell("")
            isPasteRefused = false
            super.replaceSelection(line)
        }
    }.apply { putClientProperty("FlatLaf.style", "showRevealButton: true") }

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

/** Prevents changes to the form during [action]. The fields stay enabled, because a disabled one would lose the focus. */
private inline fun whileLocked(fields: Collection<JPasswordField>, cancel: JButton, action: () -> Unit) {
    fields.forEach { it.isEditable = false }
    cancel.isEnabled = false
    try {
        action()
    } finally {
        fields.forEach { it.isEditable = true }
        cancel.isEnabled = true
    }
}
