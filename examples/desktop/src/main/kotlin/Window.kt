// The window: one page at a time, a status line, and the actions that run in the background.

import kotlinx.coroutines.Job
import kotlinx.coroutines.MainScope
import kotlinx.coroutines.cancelChildren
import kotlinx.coroutines.ensureActive
import kotlinx.coroutines.launch
import java.awt.BorderLayout
import java.awt.Color
import java.awt.datatransfer.DataFlavor
import java.awt.datatransfer.StringSelection
import java.awt.event.WindowAdapter
import java.awt.event.WindowEvent
import javax.swing.BorderFactory.createEmptyBorder
import javax.swing.JButton
import javax.swing.JComponent
import javax.swing.JFrame
import javax.swing.JPanel
import javax.swing.JTextArea
import kotlin.system.exitProcess

class Window {
    /** Called when an action fails because the user must sign in again. */
    var onExpired: () -> Unit = {}

    /** Called when the user closes the window. The process exits once the returned job is complete. */
    var onClose: () -> Job? = { null }

    private val scope = MainScope()
    private val content = JPanel(BorderLayout()).apply { border = createEmptyBorder(16, 16, 0, 16) }
    private val status = JTextArea().apply {
        border = createEmptyBorder(12, 16, 12, 16)
        isEditable = false
        caretColor = background
        lineWrap = true
        wrapStyleWord = true
    }
    private val frame = JFrame("Secrets").apply {
        add(content)
        add(status, BorderLayout.SOUTH)
        setSize(840, 420)
        setLocationRelativeTo(null)
        addWindowListener(object : WindowAdapter() {
            override fun windowClosing(event: WindowEvent) {
                val job = onClose() ?: exitProcess(0)
                job.invokeOnCompletion { exitProcess(0) }
            }
        })
        isVisible = true
    }
    private val clipboard = frame.toolkit.systemClipboard
    private var copied: String? = null

    /** Replaces the page. Enter clicks [defaultButton], and other keys go to [focus]. */
    fun show(page: JComponent, defaultButton: JButton? = null, focus: JComponent? = defaultButton) {
        content.replace(page)
        frame.rootPane.defaultButton = defaultButton
        focus?.requestFocusInWindow()
    }

    fun tell(message: String, color: Color = Color.DARK_GRAY) {
        status.text = message
        status.foreground = color
    }

    fun warn(message: String) = tell(message, Color.RED.darker())

    /** Runs [action] without blocking the window, and shows its error. */
    fun launch(onFailure: () -> Unit = {}, action: suspend () -> Unit): Job {
        tell("")
        return scope.launch {
            try {
                action()
            } catch (error: Exception) {
                // A cancelled action must not touch the page that replaced its own.
                ensureActive()
                onFailure()
                if (error.cause is SessionExpired) onExpired() else warn(explain(error))
            }
        }
    }

    fun cancelActions() = scope.coroutineContext.cancelChildren()

    /** Returns a button that ignores clicks while its [action] runs, so that a double click doesn't run it twice. */
    fun button(text: String, action: suspend JButton.() -> Unit): JButton {
        val button = JButton(text)
        var running: Job? = null
        // Disabling the button would move the focus, so a second Space on "Show" would click "Copy".
        button.addActionListener { if (running?.isActive != true) running = launch { button.action() } }
        return button
    }

    fun copy(value: String) {
        clipboard.setContents(StringSelection(value), null)
        copied = value
    }

    /** Empties the clipboard if it still holds a secret. */
    fun clearClipboard() {
        // This throws if the clipboard holds no text or is busy, which must not prevent signing out.
        runCatching { if (clipboard.getData(DataFlavor.stringFlavor) == copied) copy("") }
        copied = null
    }
}
