// The main page: a folder on the left, and the selected secret's masked values on the right.

import kotlinx.coroutines.Job
import java.awt.BorderLayout
import java.awt.Color
import javax.swing.BorderFactory.createEmptyBorder
import javax.swing.JComponent
import javax.swing.JList
import javax.swing.JPanel
import javax.swing.JScrollPane
import javax.swing.ListSelectionModel
import javax.swing.UIManager

private const val MASK = "••••••••••••"
private val SELECTED = Color(0xD6E6FF)

class Browser(private val window: Window, private val secrets: Secrets, private val account: JComponent) {
    private val page = JPanel(BorderLayout())
    private val details = JPanel(BorderLayout())
    private var items = JList<Item>()
    private var loading: Job? = null

    fun showFolder(folder: Item): Unit = load {
        items = itemList { item -> if (item.isFolder) offerFolder(item) else showSecret(item) }
        val up = window.button("Up") { folder.parent?.let(::showFolder) }
        up.isEnabled = folder.parent != null
        val reload = window.button("Reload") { showFolder(folder) }
        val body = JPanel(BorderLayout(24, 0)).apply {
            add(JScrollPane(items), BorderLayout.WEST)
            add(details)
        }
        page.replace(section(row(up, reload, label(folder.path, "h3")), account, body))
        window.show(page, focus = items)

        val listed = secrets.list(folder)
        items.setListData(listed.toTypedArray())
        centered(label(if (listed.isEmpty()) "This folder is empty." else "Select a secret."))
    }

    // Selecting a folder doesn't open it, so that the arrow keys can move past it.
    private fun offerFolder(folder: Item): Unit = load {
        centered(label(folder.title, "h2"), window.button("Open folder") { showFolder(folder) })
    }

    private fun showSecret(secret: Item): Unit = load {
        val snapshot = secrets.read(secret)
        val edit = window.button("Edit") {
            load {
                val editor = Editor(window, secrets, secret) {
                    window.show(page)
                    showSecret(secret)
                }
                editor.show(secrets.read(secret))
                JPanel()
            }
        }
        val rows = snapshot.values.keys.map { key -> keyRow(key) { secrets.value(secret, key) } }
        section(label(secret.title, "h2"), row(label("Version ${snapshot.version}"), edit), table(rows))
    }

    private fun keyRow(key: String, read: suspend () -> String): List<JComponent> {
        // Signing out clears only what the Copy button put on the clipboard, so Ctrl+C must not copy the value.
        val value = WrappedText(MASK).apply { border = UIManager.getBorder("TextField.border") }
        val show = window.button("Show") {
            val isMasked = text == "Show"
            value.text = if (isMasked) read() else MASK
            text = if (isMasked) "Hide" else "Show"
        }
        val copy = window.button("Copy") {
            window.copy(read())
            window.tell("Copied $key.")
        }
        return listOf(wrappedLabel(key), value, show, copy)
    }

    /** Shows the result of [content] on the right, or a button to try again if it fails. */
    private fun load(content: suspend () -> JComponent) {
        // Cancelling the coroutine cancels its request, so a slow response can't replace a newer one.
        loading?.cancel()
        details.replace(centered(label("Loading…")))
        // The focused button may be gone now, and Swing would pass the focus to an unrelated one.
        items.requestFocusInWindow()
        val retry = centered(window.button("Try again") { load(content) })
        loading = window.launch(onFailure = { details.replace(retry) }) { details.replace(content()) }
    }
}

private fun itemList(onSelect: (Item) -> Unit) = JList<Item>().apply {
    selectionMode = ListSelectionModel.SINGLE_SELECTION
    fixedCellWidth = 200
    fixedCellHeight = 32
    setCellRenderer { list, item, _, isSelected, _ ->
        label(item.title).apply {
            icon = UIManager.getIcon(if (item.isFolder) "FileView.directoryIcon" else "FileView.fileIcon")
            iconTextGap = 8
            border = createEmptyBorder(0, 10, 0, 10)
            isOpaque = true
            background = if (isSelected) SELECTED else list.background
        }
    }
    addListSelectionListener { event -> if (!event.valueIsAdjusting) selectedValue?.let(onSelect) }
}
