// Swing layout helpers.

import java.awt.BorderLayout
import java.awt.Dimension
import java.awt.GridBagConstraints
import java.awt.GridBagLayout
import java.awt.Insets
import java.awt.Rectangle
import java.awt.event.ComponentAdapter
import java.awt.event.ComponentEvent
import java.awt.event.FocusAdapter
import java.awt.event.FocusEvent
import javax.swing.BorderFactory.createEmptyBorder
import javax.swing.Box
import javax.swing.JComponent
import javax.swing.JLabel
import javax.swing.JPanel
import javax.swing.JScrollPane
import javax.swing.JTextArea
import javax.swing.Scrollable
import javax.swing.text.DefaultCaret

private const val WRAP_WIDTH = 180

fun label(text: String, style: String? = null) = JLabel().apply {
    // Swing would render a name that starts with <html>.
    putClientProperty("html.disable", true)
    putClientProperty("FlatLaf.styleClass", style)
    this.text = text
}

/** Read-only text that wraps at the width that its layout gives it. It never takes the focus, so keys can't copy it. */
class WrappedText(text: String) : JTextArea(text) {
    init {
        isEditable = false
        isFocusable = false
        isOpaque = false
        lineWrap = true
        // Otherwise, setting a long text scrolls to its end.
        (caret as DefaultCaret).updatePolicy = DefaultCaret.NEVER_UPDATE
        // The height depends on the width, which is known only after a layout.
        addComponentListener(object : ComponentAdapter() {
            override fun componentResized(event: ComponentEvent) = revalidate()
        })
    }

    // JTextArea prefers its current width, so it would never shrink.
    override fun getPreferredSize(): Dimension {
        val unwrapped = getFontMetrics(font).stringWidth("$text ") + insets.left + insets.right
        return Dimension(minOf(unwrapped, WRAP_WIDTH), super.getPreferredSize().height)
    }

    override fun getMinimumSize() = preferredSize
}

/** Returns a label for a [table], whose first line is level with the text of a field. */
fun wrappedLabel(text: String) = WrappedText(text).apply {
    wrapStyleWord = true
    border = createEmptyBorder(5, 0, 5, 0)
}

fun row(vararg cells: JComponent): JComponent = Box.createHorizontalBox().apply {
    for (cell in cells) {
        if (componentCount > 0) add(Box.createHorizontalStrut(10))
        add(cell)
    }
}

fun centered(vararg lines: JComponent) = JPanel(GridBagLayout()).apply {
    val place = GridBagConstraints()
    place.gridx = 0
    place.insets = Insets(8, 0, 8, 0)
    for (line in lines) add(line, place)
}

/** Puts [title] and [actions] in a line above [body]. */
fun section(title: JComponent, actions: JComponent, body: JComponent) = JPanel(BorderLayout(0, 16)).apply {
    val header = JPanel(BorderLayout(16, 0))
    header.add(title)
    header.add(actions, BorderLayout.EAST)
    add(header, BorderLayout.NORTH)
    add(body)
}

/** Lays out a scrolling table whose second column takes the remaining width. */
fun table(rows: List<List<JComponent>>): JComponent {
    val grid = JPanel(GridBagLayout())
    val place = GridBagConstraints()
    place.fill = GridBagConstraints.HORIZONTAL
    place.anchor = GridBagConstraints.NORTH
    for ((y, cells) in rows.withIndex()) {
        for ((x, cell) in cells.withIndex()) {
            place.gridy = y
            place.weightx = if (x == 1) 1.0 else 0.0
            place.insets = Insets(0, if (x == 0) 0 else 10, 10, 0)
            grid.add(cell, place)
            cell.addFocusListener(object : FocusAdapter() {
                override fun focusGained(event: FocusEvent) = grid.scrollRectToVisible(cell.bounds)
            })
        }
    }
    val top = VerticalPage().apply { add(grid, BorderLayout.NORTH) }
    return JScrollPane(top).apply { border = createEmptyBorder() }
}

/** A panel that is as wide as its scroll pane, so that it scrolls only vertically. */
private class VerticalPage :
    JPanel(BorderLayout()),
    Scrollable {
    override fun getScrollableTracksViewportWidth() = true

    override fun getScrollableTracksViewportHeight() = false

    override fun getPreferredScrollableViewportSize(): Dimension = preferredSize

    override fun getScrollableUnitIncrement(visible: Rectangle, orientation: Int, direction: Int) = 16

    override fun getScrollableBlockIncrement(visible: Rectangle, orientation: Int, direction: Int) = visible.height
}

fun JPanel.replace(content: JComponent) {
    removeAll()
    add(content)
    revalidate()
    repaint()
}
